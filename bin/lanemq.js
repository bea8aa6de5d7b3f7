#!/usr/bin/env node
// Service units start node_modules/lanemq/bin/lanemq.js, whether the package was made from this directory or from the broker's.
import '../packages/broker/bin/lanemq.js';
