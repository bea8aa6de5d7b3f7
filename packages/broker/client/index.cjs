module.exports = require('@lanemq/client');
