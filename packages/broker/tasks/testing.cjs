module.exports = require('@lanemq/tasks/testing');
