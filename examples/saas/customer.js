// Stands in for your customers' servers, and prints what they get. A real one checks the signature: docs/delivery/webhooks.md.
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';

createServer(async (request, response) => {
  console.log(`webhook ${request.url} ${await text(request)}`);
  response.writeHead(request.url === '/gone' ? 410 : 200).end();
}).listen(4000, '127.0.0.1', () => console.log('the customers are at http://127.0.0.1:4000'));
