// A name server that knows no name. It runs in its own thread, because the tests block theirs while a command runs.
import { createSocket } from 'node:dgram';
import { parentPort } from 'node:worker_threads';

const RESPONSE_NXDOMAIN = 0x8183;
const socket = createSocket('udp4');
socket.on('message', (query, client) => {
  query.writeUInt16BE(RESPONSE_NXDOMAIN, 2);
  socket.send(query, client.port, client.address);
});
socket.bind(0, '127.0.0.1', () => parentPort.postMessage(socket.address().port));
