export * from '@lanemq/tasks/worker';
