/** The least that a durable Node server does for a request: one `O_DSYNC` write into a zeroed file, then a response. */
import { constants, openSync, write, writeFileSync, writeSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';

const [path, mode] = process.argv.slice(2);
const fileBytes = 16 * 1024 * 1024;
const response = 'HTTP/1.1 201 Created\r\nContent-Length: 2\r\n\r\n[]';

writeFileSync(path, Buffer.alloc(fileBytes), { flush: true });
const file = openSync(path, constants.O_WRONLY | constants.O_DSYNC);
let end = 0;

const server = createServer({ noDelay: true }, (socket) => {
  socket.on('error', () => socket.destroy());
  socket.on('data', (request: Buffer) => {
    const at = end + request.length > fileBytes ? 0 : end;
    end = at + request.length;
    if (mode === 'sync') {
      writeSync(file, request, 0, request.length, at);
      socket.write(response);
    } else write(file, request, 0, request.length, at, (error) => (error ? socket.destroy() : socket.write(response)));
  });
});
server.listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port));
process.on('disconnect', () => process.exit());
