// A webhook receiver: node receiver.mjs DELAY_MS [SLOW_MS]; prints its port. Answers 204 after the delay; /slow after SLOW_MS (30 s).
// DELAY_MS may be a range, as in 100-300: each answer then takes a random time in it.
import { createServer } from "node:http";

const [least, most = least] = process.argv[2].split("-").map(Number);
const slow = Number(process.argv[3] ?? 30000);
const server = createServer((request, response) => {
  request.resume();
  request.on("end", () => {
    const wait = request.url === "/slow" ? slow : least + Math.random() * (most - least);
    const answer = () => response.writeHead(204).end();
    if (wait) setTimeout(answer, wait);
    else answer();
  });
});
server.keepAliveTimeout = 60000;
server.listen(0, "127.0.0.1", 4096, () => console.log(server.address().port));
