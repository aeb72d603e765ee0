// A webhook receiver on loopback.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { text } from 'node:stream/consumers';

// Keeps each request in `requests`, as { path, headers, body }. `answer` gets it too, and then Node's own request. It returns
// [status, headers, body], nothing for 200, or a promise of these. The receiver closes after the test `t`. If that is null, it lasts until
// `close` is called or the process has nothing else to do. With `tls`, which has a key and a cert, it speaks https.
export async function openReceiver(t, answer = () => {}, { host = '127.0.0.1', port = 0, tls = undefined } = {}) {
  const requests = [];
  const server = (tls ? createTlsServer : createServer)(tls ?? {}, async (incoming, response) => {
    const request = { path: incoming.url, headers: incoming.headers, body: await text(incoming).catch(() => null) };
    if (request.body === null) return response.destroy(); // its sender was killed
    requests.push(request);
    const [status = 200, headers, body] = await answer(request, incoming) ?? [];
    response.writeHead(status, headers).end(body);
  });
  await once(server.listen(port, host), 'listening');
  const close = () => server.close().closeAllConnections();
  if (t) t.after(close);
  else server.unref();
  return { url: `http${tls ? 's' : ''}://${host}:${server.address().port}`, requests, close };
}
