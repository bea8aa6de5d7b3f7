/**
 * Stops node:test from tracking promises, which takes a quarter of a simulation's time. It needs them only while a file
 * loads, to find the suite that a test belongs to. An uncaught error still fails the run, but may not name its test. Inside a
 * test, use `t.test` and `t.after`, not `it` and `after`.
 */
const hooks = require('node:async_hooks');

const { createHook } = hooks;
hooks.createHook = ({ init }) => {
  hooks.createHook = createHook;
  const hook = createHook({ init });
  process.on('test file loading', (isLoading) => (isLoading ? hook.enable() : hook.disable()));
  return hook;
};
