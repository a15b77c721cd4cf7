// Franz-go as a custom client. It is the adapter of `--client franz-go`, whose source is in
// workloads/clients/adapters/go.
//
//	go build -C examples/clients/go -o /tmp/franz-go-client
//	kafka-chaos run --client-cmd /tmp/franz-go-client
package main

import "kafka-chaos/adapters/franzgo"

func main() { franzgo.Main() }
