// Ports for servers that a test starts later, or starts again.
import { createServer } from 'node:net';

/**
 * Returns a server that listens there, or null if the address is taken.
 * @param {import('node:net').ListenOptions} address
 * @returns {Promise<import('node:net').Server | null>}
 */
const listen = address => new Promise((resolve, reject) => {
  const server = createServer();
  server.once('error', error => ('code' in error && error.code === 'EADDRINUSE' ? resolve(null) : reject(error)));
  server.listen(address, () => resolve(server));
});

// Returns a port that nobody listens on. The kernel, port.c and dev/lib.sh pick from other ranges. An abstract socket
// reserves it against other callers until this process ends.
export async function freePort() {
  for (;;) {
    const port = 10_100 + Math.floor(Math.random() * 1900);
    const reservation = (await listen({ path: `\0rowbell-test-port-${port}` }))?.unref();
    const probe = reservation && await listen({ port, host: '127.0.0.1' });
    if (probe) {
      await new Promise(resolve => probe.close(resolve));
      return port;
    }
  }
}
