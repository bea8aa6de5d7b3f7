export * from '@lanemq/tasks/testing';
