// An application with ioredis or node-redis. __init__.py explains its input and output.
const fs = require("node:fs");

const [library, verb, ...keys] = process.argv.slice(2);

function onError(error) {
  console.error(String(error));
  if (verb !== "serve") process.exit(1);
}

function settings(given) {
  return {
    places: given.servers.map(({ host, port }) => ({ host, port })),
    login: { username: given.user, password: given.password },
    tls: given.tls ? { ca: fs.readFileSync(given.ca) } : undefined,
  };
}

const ioredis = {
  async connect(given, workload) {
    const Redis = require("ioredis");
    const { places, login, tls } = settings(given);
    if (given.client === "plain") return new Redis({ ...places[0], ...login, tls }).on("error", onError);
    if (given.client === "cluster") {
      const needed = { replicas: { scaleReads: "slave" }, sharded: { shardedSubscribers: true } }[workload];
      return new Redis.Cluster(places, { redisOptions: { ...login, tls }, ...needed }).on("error", onError);
    }
    return new Redis({
      sentinels: places,
      name: given.primary_name,
      ...login,
      sentinelUsername: given.user,
      sentinelPassword: given.password,
      ...(tls ? { tls, sentinelTLS: tls, enableTLSForSentinelMode: true } : {}),
      ...(workload === "replicas" ? { role: "slave" } : {}),
    }).on("error", onError);
  },

  async subscribe(client, channel, sharded, hear) {
    client.setMaxListeners(0).on(sharded ? "smessage" : "message", (from, message) => from === channel && hear(message));
    await (sharded ? client.ssubscribe(channel) : client.subscribe(channel));
  },

  async scripts(client, { script, production }) {
    if (production) {
      client.defineCommand("store", { numberOfKeys: 1, lua: script });
      return (key, value) => client.store(key, value);
    }
    await client.ping(); // a cluster's client knows its nodes only then
    const primaries = client.isCluster ? client.nodes("master") : [client];
    const [digest] = await Promise.all(primaries.map((primary) => primary.script("LOAD", script)));
    return (key, value) => client.evalsha(digest, 1, key, value);
  },

  async batch(client, key, value, atomic) {
    const replies = await (atomic ? client.multi() : client.pipeline()).set(key, value).get(key).exec();
    for (const [error] of replies) if (error) throw error;
    return replies[1][1];
  },

  push: (client, key, value) => client.lpush(key, value),
  pop: async (client, key) => (await client.blpop(key, 1))?.[1],
  close: (client) => client.quit(),
};

const nodeRedis = {
  async connect(given, workload) {
    const redis = require("redis");
    const { places, login, tls } = settings(given);
    const options = { ...login, socket: tls ? { tls: true, ...tls } : {} };
    let client;
    if (given.client === "plain") {
      client = redis.createClient({ ...options, socket: { ...options.socket, ...places[0] } });
    } else if (given.client === "cluster") {
      client = redis.createCluster({
        rootNodes: places.map((socket) => ({ socket })),
        defaults: options,
        ...(workload === "replicas" ? { useReplicas: true } : {}),
      });
    } else {
      client = redis.createSentinel({
        name: given.primary_name,
        sentinelRootNodes: places,
        nodeClientOptions: options,
        sentinelClientOptions: options,
        ...(workload === "replicas" ? { replicaPoolSize: 1 } : {}),
      });
    }
    await client.on("error", onError).connect();
    return client;
  },

  subscribe: (client, channel, sharded, hear) => (sharded ? client.sSubscribe(channel, hear) : client.subscribe(channel, hear)),

  async scripts(client, { given, script, production }) {
    if (production) return (key, value) => client.eval(script, { keys: [key], arguments: [value] });
    const primaries = given.client === "cluster" ? client.masters.map((node) => client.nodeClient(node)) : [client];
    const [digest] = await Promise.all(primaries.map(async (primary) => (await primary).scriptLoad(script)));
    return (key, value) => client.evalSha(digest, { keys: [key], arguments: [value] });
  },

  async batch(client, key, value, atomic) {
    const batch = client.multi().set(key, value).get(key);
    return (await (atomic ? batch.exec() : batch.execAsPipeline()))[1];
  },

  push: (client, key, value) => client.lPush(key, value),
  pop: async (client, key) => (await client.blPop(key, 1))?.element,
  close: (client) => client.close(),
};

const driver = library === "ioredis" ? ioredis : nodeRedis;

// Connect, and return the function that makes one call of the workload.
async function start(request) {
  const { workload } = request;
  const client = await driver.connect(request.given, workload);
  if (workload === "scripts") return driver.scripts(client, request);
  if (workload === "pubsub" || workload === "sharded") {
    const heard = {};
    for (const channel of request.keys) {
      await driver.subscribe(client, channel, workload === "sharded", (message) => (heard[channel] = message));
    }
    return (channel) => heard[channel];
  }
  return async (key, value) => {
    if (workload === "pipelines" || workload === "transactions") {
      return driver.batch(client, key, value, workload === "transactions");
    }
    if (workload === "blocking") {
      if (value) await driver.push(client, key, value);
      return driver.pop(client, key);
    }
    if (workload === "plain") await client.set(key, value);
    return client.get(key);
  };
}

function serve() {
  const calls = {};
  const lines = require("node:readline").createInterface({ input: process.stdin });
  lines.on("close", () => process.exit(0));
  lines.on("line", async (line) => {
    const request = JSON.parse(line);
    const { name } = request;
    try {
      calls[name] ??= await start(request);
      const values = [];
      for (const [index, key] of request.keys.entries()) values.push(await calls[name](key, request.values[index]));
      console.log(JSON.stringify({ name, values }));
    } catch (error) {
      console.log(JSON.stringify({ name, error: String(error) }));
    }
  });
}

async function main() {
  const client = await driver.connect(JSON.parse(fs.readFileSync(0, "utf8")), verb === "replica" ? "replicas" : "plain");
  for (const key of keys) {
    if (verb === "write") await client.set(key, library);
    console.log(await client.get(key));
  }
  await driver.close(client);
}

if (verb === "serve") serve();
else main().catch(onError);
