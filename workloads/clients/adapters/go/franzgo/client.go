// Package franzgo is the adapter for franz-go.
package franzgo

import (
	"cmp"
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kafka-chaos/adapters/protocol"
)

type (
	request  = protocol.Request
	response = protocol.Response
	place    = protocol.Place
	problem  = protocol.Problem
)

var (
	background = context.Background()

	config           map[string]string
	login            protocol.Login
	reportsPositions bool
	isAutomatic      bool
	client           *kgo.Client
	admin            *kadm.Client
	// franz-go fixes group membership when a client is created, so `subscribe` creates a new one.
	consuming *kgo.Client
	// The next offset of each assigned partition; negative while it is unknown.
	positions kadm.Offsets
	// Seek targets for partitions whose committed offsets franz-go has not fetched yet.
	sought      kadm.Offsets
	moves       = make(chan move)
	commits     = make(chan func(), 1<<10) // executed in order
	closing     = make(chan struct{})
	sendFailure atomic.Pointer[problem] // the transaction's first failure
)

// A move is an assignment or revocation. The rebalance continues once it is done.
type move struct {
	event      string
	partitions map[string][]int32
	offsets    map[string]map[int32]kgo.Offset // committed offsets, before fetching starts
	done       chan struct{}
}

// Main serves the client protocol until the input ends.
func Main() {
	go func() {
		for commit := range commits {
			commit()
		}
	}()
	protocol.Serve(perform)
}

func perform(r request) response {
	limit := time.Duration(r.TimeoutMs) * time.Millisecond
	if r.Op == "assign" || r.Op == "seek" {
		limit = 50 * time.Second
	} else if r.Op != "poll" {
		limit = cmp.Or(limit, 10*time.Second)
	}
	ctx, cancel := context.WithTimeout(background, limit)
	defer cancel()
	switch r.Op {
	case "open":
		return open(r)
	case "produce":
		produce(r)
		return nil
	case "init_transactions":
		_, _, err := client.ProducerID(ctx)
		flag(err, func(p *problem) { p.Fatal = !p.Retriable })
	case "begin_transaction":
		sendFailure.Store(nil)
		flag(client.BeginTransaction(), func(p *problem) { p.Fatal = !p.Retriable })
	case "commit_transaction":
		err := client.Flush(background)
		if failure := sendFailure.Load(); failure != nil {
			err = *failure // franz-go would commit the others
		}
		if err == nil {
			err = client.EndTransaction(background, kgo.TryCommit)
		}
		// Also after an unknown outcome: franz-go rejects a second commit but allows an abort.
		flag(err, func(p *problem) { p.Abortable, p.Retriable = !p.Fatal, false })
	case "abort_transaction":
		err := client.AbortBufferedRecords(background)
		if err == nil {
			err = client.EndTransaction(background, kgo.TryAbort)
		}
		flag(err, func(p *problem) { p.Retriable = !p.Fatal })
	case "send_offsets":
		// Only a GroupTransactSession, which is both producer and member, can commit offsets in a
		// transaction. EndTransaction does not end a transaction that raw requests began.
		panic(problem{Name: "_NOT_IMPLEMENTED", Message: "send_offsets: a transaction of franz-go " +
			"commits no offsets of another client"})
	case "assign":
		assign(ctx, r.Partitions)
	case "subscribe":
		group := kgo.ConsumerGroup(config["group.id"])
		consuming = must(kgo.NewClient(append(options(), group, kgo.ConsumeTopics(r.Topics...),
			commitMode(), kgo.BlockRebalanceOnPoll(), kgo.AdjustFetchOffsetsFn(begin),
			kgo.OnPartitionsAssigned(moved("assigned")), kgo.OnPartitionsRevoked(moved("revoked")),
			kgo.OnPartitionsLost(moved("lost")))...))
	case "seek":
		seek(ctx, r.Place())
	case "poll":
		return poll(ctx, r)
	case "commit":
		commit(r)
		return nil
	case "committed":
		return response{"offsets": offsetsOf(r.Partitions, committed(ctx, r.Partitions...))}
	case "position":
		return response{"offsets": offsetsOf(r.Partitions, positions)}
	case "ends":
		p := r.Place()
		return response{"low": must(list(ctx, p, admin.ListStartOffsets)), "high": must(list(ctx, p, ends()))}
	case "partitions":
		topic := must(admin.ListTopics(ctx, r.Topic))[r.Topic]
		check(topic.Err)
		return response{"partitions": topic.Partitions.Numbers()}
	case "group_metadata":
		var instance any
		if name, isStatic := config["group.instance.id"]; isStatic {
			instance = name
		}
		member, generation := consuming.GroupMetadata()
		return response{"group": []any{config["group.id"], generation, member, instance}}
	case "close":
		close(closing) // no poll is running, so revocations are no longer reported
		commits <- func() {
			if client != nil {
				ctx, cancel := context.WithTimeout(background, limit)
				defer cancel()
				client.Flush(ctx)
				consuming.CloseAllowingRebalance()
			}
			protocol.Respond(r.ID, response{})
		}
		return nil
	default:
		panic(problem{Name: "_NOT_IMPLEMENTED", Message: "no op " + r.Op})
	}
	return response{}
}

func commitMode() kgo.Opt {
	if ms, err := strconv.Atoi(config["auto.commit.interval.ms"]); isAutomatic && err == nil {
		return kgo.AutoCommitInterval(time.Duration(max(ms, 100)) * time.Millisecond) // its minimum
	}
	return kgo.DisableAutoCommit()
}

func open(r request) response {
	config, login, reportsPositions, isAutomatic = r.Config, r.SASL, r.Positions, r.Automatic
	hello := response{"client": "franz-go", "version": protocol.Version("github.com/twmb/franz-go")}
	if r.Kind == "none" {
		// A client connects only for its first request.
		hello["defaults"] = guarantees(must(kgo.NewClient()))
		return hello
	}
	client = must(kgo.NewClient(options()...))
	admin, consuming = kadm.NewClient(client), client
	if r.Kind == "producer" {
		hello["settings"] = guarantees(client)
	}
	return hello
}

func guarantees(c *kgo.Client) response {
	acks := map[kgo.Acks]int{kgo.AllISRAcks(): -1, kgo.NoAck(): 0, kgo.LeaderAck(): 1}
	isIdempotent, inFlight := !c.OptValue(kgo.DisableIdempotentWrite).(bool), idempotentInFlight
	if !isIdempotent {
		inFlight = c.OptValue(kgo.MaxProduceRequestsInflightPerBroker).(int)
	}
	retries := c.OptValue(kgo.RecordRetries).(int64)
	return protocol.Guarantees(acks[c.OptValue(kgo.RequiredAcks).(kgo.Acks)], isIdempotent, retries, inFlight)
}
