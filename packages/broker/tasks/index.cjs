module.exports = require('@lanemq/tasks');
