// A BullMQ application with its default options. See tests/kit/traffic/workers.py for its input and output.
const fs = require("fs");
const { Queue, Worker } = require("bullmq");

const given = JSON.parse(fs.readFileSync(0, "utf8"));
const places = given.client_urls.map((text) => new URL(text)).map((url) => ({ host: url.hostname, port: +url.port }));
const tls = given.tls ? { ca: fs.readFileSync(given.ca) } : undefined;
const sentinels = {
  sentinels: places,
  name: given.primary_name,
  sentinelUsername: given.user,
  sentinelPassword: given.password,
  sentinelTLS: tls,
  enableTLSForSentinelMode: given.tls,
};
const login = { username: given.user, password: given.password, tls };
const connection = { ...login, ...(given.client === "sentinel" ? sentinels : places[0]) };

async function send() {
  const queue = new Queue(given.queue, { connection });
  for (let number = 0; ; number++) {
    await queue.add("job", { number });
    fs.appendFileSync("sent", `${number}\n`);
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}

if (process.argv[3] === "work") {
  new Worker(given.queue, async (job) => fs.appendFileSync("done", `${job.data.number}\n`), { connection });
} else {
  send();
}
