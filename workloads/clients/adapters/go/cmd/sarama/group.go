package main

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/IBM/sarama"

	"kafka-chaos/adapters/protocol"
)

var (
	group           sarama.ConsumerGroup
	leaving, leave  = context.WithCancel(context.Background())
	left            = make(chan struct{})
	claims          = map[partition]sarama.ConsumerGroupSession{}
	commits         = make(chan func(), 1<<10) // executed in order
	errNotCommitted = errors.New("the coordinator does not have the commit")
	errNotClaimed   = errors.New("the member does not own the partition")
)

// A claimEvent is the start or end of a ConsumeClaim, which continues once the event is done.
type claimEvent struct {
	name    string
	session sarama.ConsumerGroupSession
	claim   sarama.ConsumerGroupClaim
	done    chan struct{}
}

func (e *claimEvent) serve(poll int64) {
	key := partition{e.claim.Topic(), e.claim.Partition()}
	claims[key] = e.session
	if e.name == "assigned" {
		positions[key] = e.claim.InitialOffset()
	}
	protocol.Rebalance(poll, e.name, [][]any{{key.topic, key.number}})
	if e.name == "revoked" {
		delete(claims, key)
		delete(positions, key)
	}
	close(e.done)
}

// The handler reports claims rather than Setup and Cleanup, which a cooperative rebalance skips.
type handler struct{}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	announce := func(name string) {
		event := &claimEvent{name, session, claim, make(chan struct{})}
		select {
		case deliveries <- delivery{event: event}:
		case <-leaving.Done():
		}
		select {
		case <-event.done:
		case <-leaving.Done():
		}
	}
	announce("assigned")
	defer announce("revoked")
	for message := range claim.Messages() {
		// Not in the select alone, which could drop this record and deliver the next one.
		if session.Context().Err() != nil {
			break
		}
		select {
		case deliveries <- delivery{message: message}:
		case <-session.Context().Done():
		}
	}
	return nil
}

func subscribe(topics []string) {
	group = must(sarama.NewConsumerGroupFromClient(config["group.id"], client))
	go func() {
		for err := range group.Errors() {
			report(err)
		}
	}()
	go func() {
		for commit := range commits {
			commit()
		}
	}()
	go func() {
		defer close(left)
		// Each eager rebalance ends Consume, so the documentation calls it in a loop.
		for leaving.Err() == nil {
			if err := group.Consume(leaving, topics, handler{}); err != nil {
				report(err)
				time.Sleep(reconnectEvery)
			}
		}
	}()
}

// MarkProcessed gives the records of the earlier polls to sarama's automatic commit.
func markProcessed() {
	for key, session := range claims {
		if offset := positions[key]; isAutomatic && offset >= 0 {
			session.MarkOffset(key.topic, key.number, offset, "")
		}
	}
}

func leaveGroup() {
	markProcessed()
	committed := make(chan struct{})
	commits <- func() { close(committed) }
	<-committed
	leave()
	<-left
	check(group.Close())
}

// Commit marks the offsets and commits them. Commit() returns no result, so each offset gets unique
// metadata, and the commit counts as acknowledged if the coordinator then has that metadata.
func commit(r request) {
	if group == nil {
		panic(problem{Name: "_NOT_IMPLEMENTED", Message: "only a sarama group member commits"})
	}
	places := r.Offsets
	if places == nil {
		for _, known := range knownPositions() {
			places = append(places, protocol.Place{Topic: known[0].(string), Partition: known[1].(int32), At: float64(known[2].(int64))})
		}
	}
	token, triples := rand.Text(), [][]any{}
	var session sarama.ConsumerGroupSession
	var err error
	for _, p := range places {
		triples = append(triples, []any{p.Topic, p.Partition, p.At})
		if session = claims[partition{p.Topic, p.Partition}]; session == nil {
			err = errNotClaimed
		}
	}
	commits <- func() {
		if err == nil && session != nil {
			err = markAndCommit(session, places, token)
		}
		result := response{"committed": triples}
		if err != nil {
			result["error"] = problemOf(err)
		}
		protocol.Respond(r.ID, result)
	}
}

func markAndCommit(session sarama.ConsumerGroupSession, places []protocol.Place, token string) error {
	for _, p := range places {
		// The first only raises an offset, and the second only keeps or lowers it.
		session.MarkOffset(p.Topic, p.Partition, int64(p.At.(float64)), token)
		session.ResetOffset(p.Topic, p.Partition, int64(p.At.(float64)), token)
	}
	session.Commit()
	blocks, err := fetchOffsets(places)
	for _, block := range blocks {
		if block.Metadata != token {
			return errNotCommitted
		}
	}
	return err
}

func committed(places []protocol.Place) [][]any {
	triples := [][]any{}
	for i, block := range must(fetchOffsets(places)) {
		var offset any
		if block.Offset >= 0 {
			offset = block.Offset
		}
		triples = append(triples, []any{places[i].Topic, places[i].Partition, offset})
	}
	return triples
}

// FetchOffsets returns the group's committed offsets, in the order of the places.
func fetchOffsets(places []protocol.Place) (blocks []*sarama.OffsetFetchResponseBlock, err error) {
	wanted := map[string][]int32{}
	for _, p := range places {
		wanted[p.Topic] = append(wanted[p.Topic], p.Partition)
	}
	id := config["group.id"]
	coordinator, err := client.Coordinator(id)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			client.RefreshCoordinator(id)
		}
	}()
	fetched, err := coordinator.FetchOffset(sarama.NewOffsetFetchRequest(client.Config().Version, id, wanted))
	if err != nil {
		coordinator.Close() // or the client would keep the broken connection
		return nil, err
	}
	if fetched.Err != sarama.ErrNoError {
		return nil, fetched.Err
	}
	for _, p := range places {
		block := fetched.GetBlock(p.Topic, p.Partition)
		if block == nil {
			return nil, sarama.ErrIncompleteResponse
		}
		if block.Err != sarama.ErrNoError {
			return nil, block.Err
		}
		blocks = append(blocks, block)
	}
	return blocks, nil
}
