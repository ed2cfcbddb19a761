// An application with go-redis or valkey-go. ../__init__.py explains its input and output.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"strconv"

	"github.com/redis/go-redis/v9"
	"github.com/valkey-io/valkey-go"
)

type connection struct {
	Mode, User, Password, CA string
	PrimaryName              string `json:"primary_name"`
	TLS                      bool
	Servers                  []struct {
		Host string
		Port int
	}
}

func (given connection) addresses() (found []string) {
	for _, server := range given.Servers {
		found = append(found, net.JoinHostPort(server.Host, strconv.Itoa(server.Port)))
	}
	return found
}

func (given connection) tlsConfig() *tls.Config {
	if !given.TLS {
		return nil
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(given.CA)))
	return &tls.Config{RootCAs: roots}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func forEach(verb string, keys []string, call func(key string, writes bool)) {
	if verb != "serve" {
		for _, key := range keys {
			call(key, verb == "write")
		}
		return
	}
	for lines := bufio.NewScanner(must(os.Open(keys[0]))); lines.Scan(); {
		func() {
			defer func() {
				if failure := recover(); failure != nil {
					fmt.Printf("%q\n", failure)
				}
			}()
			call(lines.Text(), true)
		}()
	}
}

func goRedis(given connection, verb string, keys []string) {
	var client redis.UniversalClient
	if given.Mode == "sentinel" {
		client = redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: given.PrimaryName, SentinelAddrs: given.addresses(),
			Username: given.User, Password: given.Password,
			SentinelUsername: given.User, SentinelPassword: given.Password,
			TLSConfig: given.tlsConfig(), ReplicaOnly: verb == "replica",
		})
	} else {
		client = redis.NewClusterClient(&redis.ClusterOptions{
			Addrs: given.addresses(), Username: given.User, Password: given.Password,
			TLSConfig: given.tlsConfig(), ReadOnly: verb == "replica",
		})
	}
	defer client.Close()
	forEach(verb, keys, func(key string, writes bool) {
		if writes {
			check(client.Set(context.Background(), key, "go-redis", 0).Err())
		}
		fmt.Println(must(client.Get(context.Background(), key).Result()))
	})
}

func valkeyGo(given connection, verb string, keys []string) {
	options := valkey.ClientOption{
		InitAddress: given.addresses(), Username: given.User, Password: given.Password,
		TLSConfig: given.tlsConfig(), ReplicaOnly: verb == "replica",
	}
	if given.Mode == "sentinel" {
		options.Sentinel = valkey.SentinelOption{
			MasterSet: given.PrimaryName, Username: given.User, Password: given.Password,
			TLSConfig: given.tlsConfig(),
		}
	}
	client := must(valkey.NewClient(options))
	defer client.Close()
	forEach(verb, keys, func(key string, writes bool) {
		if writes {
			check(client.Do(context.Background(), client.B().Set().Key(key).Value("valkey-go").Build()).Error())
		}
		fmt.Println(must(client.Do(context.Background(), client.B().Get().Key(key).Build()).ToString()))
	})
}

func main() {
	var given connection
	check(json.NewDecoder(os.Stdin).Decode(&given))
	if os.Args[1] == "go-redis" {
		goRedis(given, os.Args[2], os.Args[3:])
	} else {
		valkeyGo(given, os.Args[2], os.Args[3:])
	}
}
