// An application with go-redis or valkey-go. ../__init__.py explains its input and output.
package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
)

type connection struct {
	Client, User, Password, CA string
	PrimaryName                string `json:"primary_name"`
	TLS                        bool
	Servers                    []struct {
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

type request struct {
	Name, Workload, Script string
	Production             bool
	Given                  connection
	Keys, Values           []string
}

// One call of a workload. It panics with the library's error.
type call func(key, value string) string

// The last message of each channel.
type inbox struct{ sync.Map }

func (heard *inbox) last(channel, _ string) string {
	message, _ := heard.Load(channel)
	text, _ := message.(string)
	return text
}

func serve(start func(request) (call, func())) {
	var calls sync.Map
	answer := func(asked request) {
		reply := map[string]any{"name": asked.Name}
		defer func() {
			if failure := recover(); failure != nil {
				reply["error"] = fmt.Sprint(failure)
			}
			fmt.Println(string(must(json.Marshal(reply))))
		}()
		one, started := calls.Load(asked.Name)
		if !started {
			one, _ = start(asked)
			calls.Store(asked.Name, one)
		}
		var values []string
		for index, key := range asked.Keys {
			values = append(values, one.(call)(key, asked.Values[index]))
		}
		reply["values"] = values
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var asked request
		check(json.Unmarshal(lines.Bytes(), &asked))
		go answer(asked)
	}
}

func main() {
	library, verb, keys := os.Args[1], os.Args[2], os.Args[3:]
	start := startGoRedis
	if library == "valkey-go" {
		start = startValkeyGo
	}
	if verb == "serve" {
		serve(start)
		return
	}
	asked := request{Workload: map[string]string{"write": "plain", "read": "read", "replica": "replicas"}[verb]}
	check(json.NewDecoder(os.Stdin).Decode(&asked.Given))
	one, disconnect := start(asked)
	defer disconnect()
	for _, key := range keys {
		fmt.Println(one(key, library))
	}
}
