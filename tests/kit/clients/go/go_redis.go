package main

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
)

func connectGoRedis(given connection, replica, production bool) redis.UniversalClient {
	switch given.Client {
	case "plain":
		return redis.NewClient(&redis.Options{
			Addr: given.addresses()[0], Username: given.User, Password: given.Password, TLSConfig: given.tlsConfig(),
		})
	case "sentinel":
		return redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: given.PrimaryName, SentinelAddrs: given.addresses(),
			Username: given.User, Password: given.Password,
			SentinelUsername: given.User, SentinelPassword: given.Password,
			TLSConfig: given.tlsConfig(), ReplicaOnly: replica,
		})
	}
	options := &redis.ClusterOptions{
		Addrs: given.addresses(), Username: given.User, Password: given.Password,
		TLSConfig: given.tlsConfig(), ReadOnly: replica,
	}
	if production {
		options.ClusterStateReloadInterval = 5 * time.Second
	}
	return redis.NewClusterClient(options)
}

func startGoRedis(asked request) (call, func()) {
	client := connectGoRedis(asked.Given, asked.Workload == "replicas", asked.Production)
	return goRedisCall(client, asked), func() { check(client.Close()) }
}

func goRedisCall(client redis.UniversalClient, asked request) call {
	ctx := context.Background()
	heard := &inbox{}
	listen := func(subscriber *redis.PubSub) {
		for message := range subscriber.Channel() {
			heard.Store(message.Channel, message.Payload)
		}
	}
	switch asked.Workload {
	case "pubsub":
		go listen(client.Subscribe(ctx, asked.Keys...))
		return heard.last
	case "sharded":
		for _, channel := range asked.Keys {
			go listen(client.SSubscribe(ctx, channel))
		}
		return heard.last
	case "scripts":
		script := redis.NewScript(asked.Script)
		run := script.Run
		if !asked.Production {
			check(script.Load(ctx, client).Err())
			run = script.EvalSha
		}
		return func(key, value string) string { return must(run(ctx, client, []string{key}, value).Text()) }
	case "pipelines", "transactions":
		begin := client.Pipeline
		if asked.Workload == "transactions" {
			begin = client.TxPipeline
		}
		return func(key, value string) string {
			batch := begin()
			batch.Set(ctx, key, value, 0)
			reply := batch.Get(ctx, key)
			must(batch.Exec(ctx))
			return reply.Val()
		}
	case "blocking":
		return func(key, value string) string {
			if value != "" {
				check(client.LPush(ctx, key, value).Err())
			}
			popped, err := client.BLPop(ctx, time.Second, key).Result()
			if err == redis.Nil {
				return ""
			}
			return must(popped, err)[1]
		}
	}
	return func(key, value string) string {
		if asked.Workload == "plain" {
			check(client.Set(ctx, key, value, 0).Err())
		}
		return must(client.Get(ctx, key).Result())
	}
}
