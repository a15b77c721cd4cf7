package main

import (
	"errors"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/IBM/sarama"
)

var (
	// sarama has no list of Kafka's retriable errors.
	retriable = []sarama.KError{
		sarama.ErrUnknownTopicOrPartition, sarama.ErrLeaderNotAvailable, sarama.ErrNotLeaderForPartition,
		sarama.ErrRequestTimedOut, sarama.ErrOffsetsLoadInProgress, sarama.ErrConsumerCoordinatorNotAvailable,
		sarama.ErrNotCoordinatorForConsumer, sarama.ErrNotEnoughReplicas, sarama.ErrConcurrentTransactions,
	}
	transport = []error{sarama.ErrOutOfBrokers, sarama.ErrNotConnected, io.EOF, io.ErrUnexpectedEOF}
)

// Client-side errors use librdkafka's names, because Kafka defines none.
func problemOf(err error) problem {
	failure := problem{Name: "_FAIL", Message: err.Error()}
	network, isNetwork := errors.AsType[net.Error](err)
	_, isUnreadable := errors.AsType[sarama.PacketDecodingError](err)
	if kafka, isKafka := errors.AsType[sarama.KError](err); isKafka {
		code := int16(kafka)
		failure.Name, failure.Code, failure.Retriable = "KError", &code, slices.Contains(retriable, kafka)
		failure.Fatal = kafka == sarama.ErrFencedInstancedId
	} else if isNetwork && network.Timeout() {
		failure.Name, failure.Retriable = "_TIMED_OUT", true
	} else if isNetwork || slices.ContainsFunc(transport, func(e error) bool { return errors.Is(err, e) }) {
		failure.Name, failure.Retriable = "_TRANSPORT", true
	} else if isUnreadable && strings.Contains(failure.Message, "CRC didn't match") {
		failure.Name = "_BAD_MSG"
	}
	return failure
}

func check(err error) {
	if err != nil {
		panic(problemOf(err))
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
