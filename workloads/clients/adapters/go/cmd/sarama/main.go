// The adapter for sarama.
package main

import (
	"log"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"

	"kafka-chaos/adapters/protocol"
)

type (
	request  = protocol.Request
	response = protocol.Response
	problem  = protocol.Problem
)

const reconnectEvery = 500 * time.Millisecond

var (
	config      map[string]string
	isAutomatic bool
	client      sarama.Client
)

func main() {
	sarama.Logger = log.New(os.Stderr, "", log.Ltime|log.Lmicroseconds)
	protocol.Serve(perform)
}

func perform(r request) response {
	switch r.Op {
	case "open":
		return open(r)
	case "produce":
		produce(r)
		return nil
	case "init_transactions":
		startProducer()
	case "begin_transaction":
		transact(producer.BeginTxn())
	case "send_offsets":
		sendOffsets(r)
	case "commit_transaction":
		transact(producer.CommitTxn())
	case "abort_transaction":
		transact(producer.AbortTxn())
	case "assign":
		assign(r.Partitions)
	case "seek":
		seek(r.Place())
	case "subscribe":
		subscribe(r.Topics)
	case "poll":
		return poll(r)
	case "commit":
		commit(r)
		return nil
	case "committed":
		return response{"offsets": committed(r.Partitions)}
	case "position":
		return response{"offsets": positionsOf(r.Partitions)}
	case "ends":
		p := r.Place()
		return response{
			"low":  must(client.GetOffset(p.Topic, p.Partition, sarama.OffsetOldest)),
			"high": must(client.GetOffset(p.Topic, p.Partition, sarama.OffsetNewest)),
		}
	case "partitions":
		return response{"partitions": must(client.Partitions(r.Topic))}
	case "group_metadata":
		// A transaction commits offsets by group id alone.
		return response{"group": []any{config["group.id"], -1, "", nil}}
	case "close":
		if producer != nil {
			closeProducer()
		}
		if group != nil {
			leaveGroup()
		}
	default:
		panic(problem{Name: "_NOT_IMPLEMENTED", Message: "no op " + r.Op})
	}
	return response{}
}

func open(r request) response {
	hello := response{"client": "sarama", "version": protocol.Version("github.com/IBM/sarama")}
	if r.Kind == "none" {
		hello["defaults"] = guarantees(sarama.NewConfig())
		return hello
	}
	config, reportsPositions, isAutomatic = r.Config, r.Positions, r.Automatic
	client = connect(configure(r.SASL))
	if r.Kind == "consumer" {
		consumer = must(sarama.NewConsumerFromClient(client))
		return hello
	}
	// A new producer takes over its transactional id, so that one waits for init_transactions.
	if config["transactional.id"] == "" {
		producer = whenConnected(newProducer)
	}
	hello["settings"] = guarantees(client.Config())
	return hello
}

func connect(settings *sarama.Config) sarama.Client {
	brokers := strings.Split(config["bootstrap.servers"], ",")
	return whenConnected(func() (sarama.Client, error) { return sarama.NewClient(brokers, settings) })
}

// WhenConnected repeats a constructor that needs the cluster, because every broker may be down.
func whenConnected[T any](construct func() (T, error)) T {
	for {
		made, err := construct()
		if err == nil || !problemOf(err).Retriable {
			return must(made, err)
		}
		time.Sleep(reconnectEvery)
	}
}

func guarantees(c *sarama.Config) response {
	p := c.Producer
	return protocol.Guarantees(int(p.RequiredAcks), p.Idempotent, int64(p.Retry.Max), c.Net.MaxOpenRequests)
}
