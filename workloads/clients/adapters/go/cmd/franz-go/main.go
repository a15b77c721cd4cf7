// The adapter for franz-go. It is a package of its own so that examples/clients/go can import it.
package main

import "kafka-chaos/adapters/franzgo"

func main() { franzgo.Main() }
