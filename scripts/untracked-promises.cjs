/**
 * Stops node:test from tracking every promise until it is collected, which takes a fifth of a simulation's time. An uncaught
 * error still fails the file, but may not name its test. After an `await`, use `t.test` and `t.after`, not `it` and `after`.
 */
const hooks = require('node:async_hooks');

const { createHook } = hooks;
hooks.createHook = ({ init }) => {
  hooks.createHook = createHook;
  return createHook({ init: (id, type, trigger, resource) => type === 'PROMISE' || init(id, type, trigger, resource) });
};
