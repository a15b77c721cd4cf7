package franzgo

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kafka-chaos/adapters/protocol"
)

func produce(r request) {
	ctx, record := background, &kgo.Record{Topic: r.Topic, Key: r.Key, Value: r.Value}
	if number, isNamed := r.PartitionNumber(); isNamed {
		ctx = context.WithValue(ctx, named{}, int(number))
	}
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader(h))
	}
	client.Produce(ctx, record, func(sent *kgo.Record, err error) {
		time.Sleep(r.Callback())
		if err != nil {
			failure := problemOf(err)
			sendFailure.CompareAndSwap(nil, &failure)
			protocol.Respond(r.ID, response{"error": failure})
			return
		}
		placed := response{"partition": sent.Partition}
		// A broker may omit the offset of a duplicate that it has detected.
		if config["acks"] != "0" && sent.Offset >= 0 {
			placed["offset"] = sent.Offset
		}
		protocol.Respond(r.ID, placed)
	})
}

// A partitioner uses the partition in a record's context, or else franz-go's default. The record's
// own field cannot be used, because franz-go writes provisional choices there.
type partitioner struct{ kgo.Partitioner }
type topicPartitioner struct{ kgo.TopicBackupPartitioner }
type named struct{}

func (p partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	return topicPartitioner{p.Partitioner.ForTopic(topic).(kgo.TopicBackupPartitioner)}
}

func (t topicPartitioner) RequiresConsistency(r *kgo.Record) bool {
	return r.Context.Value(named{}) != nil || t.TopicBackupPartitioner.RequiresConsistency(r)
}

func (t topicPartitioner) PartitionByBackup(r *kgo.Record, n int, backup kgo.TopicBackupIter) int {
	if number, isNamed := r.Context.Value(named{}).(int); isNamed {
		return number
	}
	return t.TopicBackupPartitioner.PartitionByBackup(r, n, backup)
}
