package franzgo

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kafka-chaos/adapters/protocol"
)

func assign(ctx context.Context, wanted []place) {
	var kept, begun kadm.Offsets
	for _, p := range wanted {
		if offset, isAssigned := positions.Lookup(p.Topic, p.Partition); isAssigned && p.At == nil {
			kept.Add(offset)
		} else {
			begun.AddOffset(p.Topic, p.Partition, resolve(ctx, p), -1)
		}
	}
	removed := map[string][]int32{}
	positions.Each(func(o kadm.Offset) {
		if _, isKept := kept.Lookup(o.Topic, o.Partition); !isKept {
			removed[o.Topic] = append(removed[o.Topic], o.Partition)
		}
	})
	// Also used to seek, because SetOffsets ignores partitions that have not started fetching.
	consuming.RemoveConsumePartitions(removed)
	consuming.AddConsumePartitions(begun.KOffsets())
	begun.Each(kept.Add)
	positions = kept
}

func seek(ctx context.Context, p place) {
	known, isAssigned := positions.Lookup(p.Topic, p.Partition)
	switch {
	case !isAssigned:
		panic(problem{Name: "_STATE", Message: "seek: the partition is not assigned"})
	case p.At == nil:
	case consuming == client:
		all := []place{p}
		positions.Each(func(o kadm.Offset) {
			if o.Topic != p.Topic || o.Partition != p.Partition {
				all = append(all, place{Topic: o.Topic, Partition: o.Partition})
			}
		})
		assign(ctx, all)
	case known.At < 0:
		sought.AddOffset(p.Topic, p.Partition, resolve(ctx, p), -1)
	default:
		offset := resolve(ctx, p)
		positions.AddOffset(p.Topic, p.Partition, offset, -1)
		consuming.SetOffsets(map[string]map[int32]kgo.EpochOffset{
			p.Topic: {p.Partition: {Epoch: -1, Offset: offset}}})
	}
}

// Resolve looks up a logical offset now. franz-go does not report when it resolves one itself.
func resolve(ctx context.Context, p place) int64 {
	if p.At == nil {
		if config["group.id"] != "" {
			if o, isKnown := committed(ctx, p).Lookup(p.Topic, p.Partition); isKnown && o.At >= 0 {
				return o.At
			}
		}
		p.At = map[string]any{"earliest": "beginning", "none": nil, "": "end", "latest": "end"}[config["auto.offset.reset"]]
	}
	switch at := p.At.(type) {
	case float64:
		return int64(at)
	case nil:
		panic(problem{Name: "_NO_OFFSET", Message: "the group has committed none"})
	}
	listing := ends()
	if p.At == "beginning" {
		listing = admin.ListStartOffsets
	}
	// A new partition may have no leader yet, and an assignment must not fail because of that.
	for {
		offset, err := list(ctx, p, listing)
		if err == nil || ctx.Err() != nil {
			return must(offset, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func moved(event string) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		await(move{event: event, partitions: partitions, done: make(chan struct{})})
	}
}

func begin(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	await(move{offsets: offsets, done: make(chan struct{})})
	return offsets, nil
}

func await(m move) {
	select {
	case moves <- m:
		<-m.done
	case <-closing:
	}
}

func poll(ctx context.Context, r request) response {
	consuming.AllowRebalance()
	fetched := make(chan kgo.Fetches)
	go func() { fetched <- consuming.PollRecords(ctx, r.Max) }()
	for {
		select {
		case m := <-moves:
			rebalance(r.ID, m)
		case fetches := <-fetched:
			return polled(fetches)
		}
	}
}

func rebalance(id int64, m move) {
	for topic, offsets := range m.offsets {
		for number, offset := range offsets {
			if o, isSought := sought.Lookup(topic, number); isSought {
				offsets[number] = kgo.NewOffset().At(o.At)
				sought.Delete(topic, number)
			} else if offset.EpochOffset().Offset < 0 {
				continue // franz-go is still resolving the beginning or end
			}
			positions.AddOffset(topic, number, offsets[number].EpochOffset().Offset, -1)
		}
	}
	moved := [][]any{}
	for topic, numbers := range m.partitions {
		for _, number := range numbers {
			moved = append(moved, []any{topic, number})
			if m.event == "assigned" {
				positions.AddOffset(topic, number, -1, -1)
			}
		}
	}
	if len(moved) > 0 {
		protocol.Rebalance(id, m.event, moved)
	}
	for topic, numbers := range m.partitions {
		for _, number := range numbers {
			if m.event != "assigned" {
				positions.Delete(topic, number)
				sought.Delete(topic, number)
			}
		}
	}
	close(m.done)
}

func polled(fetches kgo.Fetches) response {
	problems, records := []problem{}, [][]any{}
	fetches.EachError(func(topic string, number int32, err error) {
		if err != context.DeadlineExceeded { // that one is the poll's own timeout
			failure := problemOf(err)
			if topic != "" {
				failure.Partitions = [][]any{{topic, number}}
			}
			problems = append(problems, failure)
		}
	})
	fetches.EachRecord(func(r *kgo.Record) {
		positions.AddOffset(r.Topic, r.Partition, r.Offset+1, -1)
		if r.Attrs.IsControl() {
			return
		}
		headers := [][]any{}
		for _, h := range r.Headers {
			headers = append(headers, []any{h.Key, h.Value})
		}
		records = append(records, protocol.Record(r.Topic, r.Partition, r.Offset, r.Key, r.Value, headers))
	})
	result := response{"records": records, "errors": problems}
	if reportsPositions {
		result["positions"] = known()
	}
	return result
}

func commit(r request) {
	result := response{"committed": known()}
	if r.Offsets != nil {
		committing := [][]any{}
		for _, p := range r.Offsets {
			committing = append(committing, []any{p.Topic, p.Partition, resolve(background, p)})
		}
		result["committed"] = committing
	}
	var offsets kadm.Offsets
	var records []*kgo.Record
	for _, o := range result["committed"].([][]any) {
		topic, number, offset := o[0].(string), o[1].(int32), o[2].(int64)
		offsets.AddOffset(topic, number, offset, -1)
		records = append(records, &kgo.Record{Topic: topic, Partition: number, Offset: offset - 1, LeaderEpoch: -1})
	}
	commits <- func() {
		ctx, cancel := context.WithTimeout(background, 30*time.Second)
		defer cancel()
		err := error(nil)
		if consuming == client {
			err = admin.CommitAllOffsets(ctx, config["group.id"], offsets)
		} else {
			err = consuming.CommitRecords(ctx, records...)
		}
		if err != nil {
			result["error"] = problemOf(err)
		}
		protocol.Respond(r.ID, result)
	}
}

// Committed fetches offsets for the named partitions. kadm requests all of the group's partitions,
// which a mock cluster does not support.
func committed(ctx context.Context, places ...place) kadm.Offsets {
	ids, names := map[string]kadm.TopicID{}, map[kadm.TopicID]string{}
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.RequireStable = config["isolation.level"] == "read_committed"
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = config["group.id"]
	for _, p := range places {
		if _, isThere := ids[p.Topic]; !isThere {
			// From version 10, the request identifies topics by id.
			details := must(admin.ListTopics(ctx, p.Topic))[p.Topic]
			ids[p.Topic], names[details.ID] = details.ID, p.Topic
			topic := kmsg.NewOffsetFetchRequestGroupTopic()
			topic.Topic, topic.TopicID = p.Topic, details.ID
			group.Topics = append(group.Topics, topic)
		}
		for i := range group.Topics {
			if group.Topics[i].Topic == p.Topic {
				group.Topics[i].Partitions = append(group.Topics[i].Partitions, p.Partition)
			}
		}
	}
	fetch.Groups = append(fetch.Groups, group)
	var offsets kadm.Offsets
	for _, group := range must(fetch.RequestWith(ctx, client)).Groups {
		check(kerr.ErrorForCode(group.ErrorCode))
		for _, topic := range group.Topics {
			name := cmp.Or(topic.Topic, names[topic.TopicID])
			for _, p := range topic.Partitions {
				check(kerr.ErrorForCode(p.ErrorCode))
				offsets.AddOffset(name, p.Partition, p.Offset, -1)
			}
		}
	}
	return offsets
}

func ends() func(context.Context, ...string) (kadm.ListedOffsets, error) {
	if config["isolation.level"] == "read_committed" {
		return admin.ListCommittedOffsets
	}
	return admin.ListEndOffsets
}

func list(ctx context.Context, p place, listing func(context.Context, ...string) (kadm.ListedOffsets, error)) (int64, error) {
	all, err := listing(ctx, p.Topic)
	found, isListed := all.Lookup(p.Topic, p.Partition)
	if !isListed { // otherwise the error concerns other partitions
		return 0, cmp.Or(err, error(kerr.UnknownTopicOrPartition))
	}
	return found.Offset, found.Err
}

func known() [][]any {
	triples := [][]any{}
	positions.Each(func(o kadm.Offset) {
		if o.At >= 0 {
			triples = append(triples, []any{o.Topic, o.Partition, o.At})
		}
	})
	return triples
}

func offsetsOf(places []place, offsets kadm.Offsets) [][]any {
	triples := [][]any{}
	for _, p := range places {
		triples = append(triples, []any{p.Topic, p.Partition, nil})
		if o, isKnown := offsets.Lookup(p.Topic, p.Partition); isKnown && o.At >= 0 {
			triples[len(triples)-1][2] = o.At
		}
	}
	return triples
}
