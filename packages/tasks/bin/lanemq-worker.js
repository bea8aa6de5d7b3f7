#!/usr/bin/env node
// npm links a command only if its file exists, and in a clone the bundle is built later.
import '../dist/bundle/main.js';
