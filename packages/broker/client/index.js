export * from '@lanemq/client';
