module.exports = require('@lanemq/tasks/worker');
