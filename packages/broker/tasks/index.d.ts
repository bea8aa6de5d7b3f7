export * from '@lanemq/tasks';
