package main

import (
	"errors"
	"time"

	"github.com/IBM/sarama"

	"kafka-chaos/adapters/protocol"
)

type partition struct {
	topic  string
	number int32
}

// A delivery is a record or a rebalance event. The channel has no buffer, so that a record counts
// as consumed only when a poll takes it, and events keep their place among the records.
type delivery struct {
	message *sarama.ConsumerMessage
	event   *claimEvent
}

// A reader reads one partition of `assign`. It has no source until a poll has opened it.
type reader struct {
	source       sarama.PartitionConsumer
	stop, ended  chan struct{}
	isOutOfRange bool
}

var (
	consumer         sarama.Consumer
	reportsPositions bool
	readers          = map[partition]*reader{}
	// The next offset of each assigned partition, or OffsetOldest or OffsetNewest.
	positions  = map[partition]int64{}
	deliveries = make(chan delivery)
	failures   = make(chan error, 1<<10)
	// An event that ended the previous poll, because that poll already had records.
	postponed *claimEvent
)

func assign(places []protocol.Place) {
	wanted := map[partition]bool{}
	for _, p := range places {
		key := partition{p.Topic, p.Partition}
		wanted[key] = true
		if readers[key] == nil {
			readers[key], positions[key] = &reader{}, client.Config().Consumer.Offsets.Initial
		}
		seek(p)
	}
	for key, r := range readers {
		if !wanted[key] {
			r.close()
			delete(readers, key)
			delete(positions, key)
		}
	}
}

func seek(p protocol.Place) {
	key := partition{p.Topic, p.Partition}
	if group != nil {
		panic(problem{Name: "_NOT_IMPLEMENTED", Message: "a sarama group member cannot seek"})
	}
	if readers[key] == nil {
		panic(problem{Name: "_STATE", Message: "seek: the partition is not assigned"})
	}
	switch at := p.At.(type) {
	case nil:
		return
	case float64:
		positions[key] = int64(at)
	case string:
		positions[key] = map[string]int64{"beginning": sarama.OffsetOldest, "end": sarama.OffsetNewest}[at]
	}
	readers[key].close()
	readers[key] = &reader{}
}

func (r *reader) open(key partition) {
	source, err := consumer.ConsumePartition(key.topic, key.number, positions[key])
	if err != nil {
		r.isOutOfRange = errors.Is(err, sarama.ErrOffsetOutOfRange)
		report(&sarama.ConsumerError{Topic: key.topic, Partition: key.number, Err: err})
		return
	}
	r.source, r.stop, r.ended = source, make(chan struct{}), make(chan struct{})
	go func() {
		for failure := range source.Errors() {
			report(failure)
		}
	}()
	go func() {
		defer close(r.ended)
		for message := range source.Messages() {
			select {
			case deliveries <- delivery{message: message}:
			case <-r.stop: // no poll runs until the reader has ended
			}
		}
	}()
}

func (r *reader) close() {
	if r.source != nil {
		close(r.stop)
		r.source.AsyncClose()
		<-r.ended
	}
}

// Report passes an error to the next poll. A consumer that is not polled loses the excess.
func report(err error) {
	select {
	case failures <- err:
	default:
	}
}

func poll(r request) response {
	markProcessed()
	for key, each := range readers {
		// ConsumePartition fails while the partition has no leader.
		if each.source == nil && !each.isOutOfRange {
			each.open(key)
		}
	}
	if event := postponed; event != nil {
		postponed = nil
		event.serve(r.ID)
	}
	records := [][]any{}
	timeout := time.NewTimer(time.Duration(r.TimeoutMs) * time.Millisecond)
	defer timeout.Stop()
	for isOver := false; !isOver && len(records) < r.Max; {
		select {
		case <-timeout.C:
			isOver = true
		case next := <-deliveries:
			if m := next.message; m != nil {
				if len(records) == 0 {
					timeout.Reset(time.Millisecond) // for the rest of its batch
				}
				positions[partition{m.Topic, m.Partition}] = m.Offset + 1
				records = append(records, recordOf(m))
			} else if len(records) == 0 {
				next.event.serve(r.ID)
			} else {
				postponed, isOver = next.event, true
			}
		}
	}
	result := response{"records": records, "errors": reportedProblems()}
	if reportsPositions {
		result["positions"] = knownPositions()
	}
	return result
}

func recordOf(m *sarama.ConsumerMessage) []any {
	var headers [][]any
	for _, h := range m.Headers {
		headers = append(headers, []any{string(h.Key), h.Value})
	}
	return protocol.Record(m.Topic, m.Partition, m.Offset, m.Key, m.Value, headers)
}

func reportedProblems() []problem {
	problems := []problem{}
	for len(failures) > 0 {
		err := <-failures
		failure := problemOf(err)
		if located, isLocated := errors.AsType[*sarama.ConsumerError](err); isLocated && !failure.Fatal {
			failure.Partitions = [][]any{{located.Topic, located.Partition}}
		}
		problems = append(problems, failure)
	}
	return problems
}

func knownPositions() [][]any {
	triples := [][]any{}
	for key, offset := range positions {
		if offset >= 0 {
			triples = append(triples, []any{key.topic, key.number, offset})
		}
	}
	return triples
}

func positionsOf(places []protocol.Place) [][]any {
	triples := [][]any{}
	for _, p := range places {
		var position any
		if offset, isAssigned := positions[partition{p.Topic, p.Partition}]; isAssigned && offset >= 0 {
			position = offset
		}
		triples = append(triples, []any{p.Topic, p.Partition, position})
	}
	return triples
}
