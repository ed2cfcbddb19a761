// An application with ioredis or node-redis. __init__.py explains its input and output.
const fs = require("node:fs");

const [library, verb, ...keys] = process.argv.slice(2);
const given = JSON.parse(fs.readFileSync(0, "utf8"));
const places = given.servers.map(({ host, port }) => ({ host, port }));
const login = { username: given.user, password: given.password };
const tls = given.tls ? { ca: fs.readFileSync(given.ca) } : undefined;
const replica = verb === "replica";

function fail(error) {
  console.error(error);
  process.exit(1);
}

async function ioredis() {
  const Redis = require("ioredis");
  if (given.mode === "cluster") {
    const reads = replica ? { scaleReads: "slave" } : {};
    return new Redis.Cluster(places, { redisOptions: { ...login, tls }, ...reads }).on("error", fail);
  }
  return new Redis({
    sentinels: places,
    name: given.primary_name,
    ...login,
    sentinelUsername: given.user,
    sentinelPassword: given.password,
    ...(tls ? { tls, sentinelTLS: tls, enableTLSForSentinelMode: true } : {}),
    ...(replica ? { role: "slave" } : {}),
  }).on("error", fail);
}

async function nodeRedis() {
  const redis = require("redis");
  const options = { ...login, socket: tls ? { tls: true, ...tls } : {} };
  const client =
    given.mode === "cluster"
      ? redis.createCluster({
          rootNodes: places.map((socket) => ({ socket })),
          defaults: options,
          ...(replica ? { useReplicas: true } : {}),
        })
      : redis.createSentinel({
          name: given.primary_name,
          sentinelRootNodes: places,
          nodeClientOptions: options,
          sentinelClientOptions: options,
          ...(replica ? { replicaPoolSize: 1 } : {}),
        });
  await client.on("error", fail).connect();
  return client;
}

async function serve(client, pipe) {
  client.off("error", fail).on("error", console.error);
  for await (const key of require("node:readline").createInterface({ input: fs.createReadStream(pipe) })) {
    try {
      await client.set(key, library);
      console.log(await client.get(key));
    } catch (error) {
      console.log(JSON.stringify(String(error)));
    }
  }
}

async function main() {
  const client = await (library === "ioredis" ? ioredis() : nodeRedis());
  if (verb === "serve") await serve(client, keys.pop());
  for (const key of keys) {
    if (verb === "write") await client.set(key, library);
    console.log(await client.get(key));
  }
  await (library === "ioredis" ? client.quit() : client.close());
}

main().catch(fail);
