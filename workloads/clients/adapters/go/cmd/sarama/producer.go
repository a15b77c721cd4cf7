package main

import (
	"sync"
	"time"

	"github.com/IBM/sarama"

	"kafka-chaos/adapters/protocol"
)

var (
	producer sarama.AsyncProducer
	reports  sync.WaitGroup
)

// A send is a message's Metadata.
type send struct {
	id                int64
	partition         int32
	hasNamedPartition bool
	callback          time.Duration
}

func newProducer() (sarama.AsyncProducer, error) {
	made, err := sarama.NewAsyncProducerFromClient(client)
	if err != nil {
		return nil, err
	}
	reports.Go(func() {
		for message := range made.Successes() {
			time.Sleep(message.Metadata.(send).callback)
			placed := response{"partition": message.Partition}
			if message.Offset >= 0 {
				placed["offset"] = message.Offset
			}
			protocol.Respond(message.Metadata.(send).id, placed)
		}
	})
	reports.Go(func() {
		for failed := range made.Errors() {
			// The marker that ends a transaction has no Metadata.
			if sent, isRecord := failed.Msg.Metadata.(send); isRecord {
				protocol.Respond(sent.id, response{"error": withState(made, failed.Err)})
			}
		}
	})
	return made, nil
}

func startProducer() {
	if producer == nil {
		producer = must(newProducer())
	}
}

func closeProducer() {
	producer.AsyncClose()
	reports.Wait()
}

func produce(r request) {
	sent := send{id: r.ID, callback: r.Callback()}
	sent.partition, sent.hasNamedPartition = r.PartitionNumber()
	// sarama sets no offset with acks=0, or for a duplicate that the broker has detected.
	message := &sarama.ProducerMessage{Topic: r.Topic, Metadata: sent, Offset: -1}
	if r.Key != nil {
		message.Key = sarama.ByteEncoder(r.Key)
	}
	if r.Value != nil {
		message.Value = sarama.ByteEncoder(r.Value)
	}
	for _, h := range r.Headers {
		message.Headers = append(message.Headers, sarama.RecordHeader{Key: []byte(h.Key), Value: h.Value})
	}
	producer.Input() <- message
}

func sendOffsets(r request) {
	offsets := map[string][]*sarama.PartitionOffsetMetadata{}
	for _, p := range r.Offsets {
		offset := &sarama.PartitionOffsetMetadata{Partition: p.Partition, Offset: int64(p.At.(float64)), LeaderEpoch: -1}
		offsets[p.Topic] = append(offsets[p.Topic], offset)
	}
	transact(producer.AddOffsetsToTxn(offsets, r.Group[0].(string)))
}

// Transact fails the request if a transactional call has failed. sarama has already retried.
func transact(err error) {
	if err != nil {
		failure := withState(producer, err)
		failure.Retriable = false
		panic(failure)
	}
}

func withState(p sarama.AsyncProducer, err error) problem {
	failure := problemOf(err)
	if p.IsTransactional() {
		failure.Fatal = p.TxnStatus()&sarama.ProducerTxnFlagFatalError != 0
		failure.Abortable = p.TxnStatus()&sarama.ProducerTxnFlagAbortableError != 0
	}
	return failure
}

// A partitioner uses the partition that the harness has named, or else sarama's default.
type partitioner struct{ sarama.Partitioner }

func newPartitioner(topic string) sarama.Partitioner {
	return partitioner{sarama.NewHashPartitioner(topic)}
}

func (p partitioner) Partition(message *sarama.ProducerMessage, count int32) (int32, error) {
	if sent := message.Metadata.(send); sent.hasNamedPartition {
		return sent.partition, nil
	}
	return p.Partitioner.Partition(message, count)
}

func (p partitioner) MessageRequiresConsistency(message *sarama.ProducerMessage) bool {
	return message.Key != nil || message.Metadata.(send).hasNamedPartition
}
