package main

import (
	"context"
	"log"
	"time"

	"github.com/valkey-io/valkey-go"
)

func startValkeyGo(asked request) (call, func()) {
	given := asked.Given
	options := valkey.ClientOption{
		InitAddress: given.addresses(), Username: given.User, Password: given.Password,
		TLSConfig: given.tlsConfig(), ReplicaOnly: asked.Workload == "replicas",
	}
	if given.Client == "sentinel" {
		options.Sentinel = valkey.SentinelOption{
			MasterSet: given.PrimaryName, Username: given.User, Password: given.Password,
			TLSConfig: given.tlsConfig(),
		}
	}
	client := must(valkey.NewClient(options))
	return valkeyGoCall(client, asked), client.Close
}

func valkeyGoCall(client valkey.Client, asked request) call {
	ctx := context.Background()
	heard := &inbox{}
	// Receive returns when its subscription has ended. The application then calls it again.
	listen := func(subscription func() valkey.Completed) {
		for {
			log.Print(client.Receive(ctx, subscription(), func(m valkey.PubSubMessage) { heard.Store(m.Channel, m.Message) }))
			time.Sleep(time.Second)
		}
	}
	set := func(key, value string) valkey.Completed { return client.B().Set().Key(key).Value(value).Build() }
	get := func(key string) valkey.Completed { return client.B().Get().Key(key).Build() }
	switch asked.Workload {
	case "pubsub":
		go listen(func() valkey.Completed { return client.B().Subscribe().Channel(asked.Keys...).Build() })
		return heard.last
	case "sharded":
		for _, channel := range asked.Keys {
			go listen(func() valkey.Completed { return client.B().Ssubscribe().Channel(channel).Build() })
		}
		return heard.last
	case "scripts":
		if asked.Production {
			script := valkey.NewLuaScript(asked.Script)
			return func(key, value string) string {
				return must(script.Exec(ctx, client, []string{key}, []string{value}).ToString())
			}
		}
		var digest string
		for _, node := range client.Nodes() {
			digest = must(node.Do(ctx, node.B().ScriptLoad().Script(asked.Script).Build()).ToString())
		}
		return func(key, value string) string {
			return must(client.Do(ctx, client.B().Evalsha().Sha1(digest).Numkeys(1).Key(key).Arg(value).Build()).ToString())
		}
	case "pipelines":
		return func(key, value string) string {
			replies := client.DoMulti(ctx, set(key, value), get(key))
			check(replies[0].Error())
			return must(replies[1].ToString())
		}
	case "transactions":
		return func(key, value string) string {
			replies := client.DoMulti(ctx, client.B().Multi().Build(), set(key, value), get(key), client.B().Exec().Build())
			return must(must(replies[3].ToArray())[1].ToString())
		}
	case "blocking":
		return func(key, value string) string {
			if value != "" {
				check(client.Do(ctx, client.B().Lpush().Key(key).Element(value).Build()).Error())
			}
			popped, err := client.Do(ctx, client.B().Blpop().Key(key).Timeout(1).Build()).AsStrSlice()
			if valkey.IsValkeyNil(err) {
				return ""
			}
			return must(popped, err)[1]
		}
	}
	return func(key, value string) string {
		if asked.Workload == "plain" {
			check(client.Do(ctx, set(key, value)).Error())
		}
		return must(client.Do(ctx, get(key)).ToString())
	}
}
