package franzgo

import (
	"cmp"
	"errors"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kafka-chaos/adapters/protocol"
)

// An idempotent producer always allows this many requests in flight.
const idempotentInFlight = 5

type setting func(text string) ([]kgo.Opt, error)

func texts[T kgo.Opt](option func(string) T) setting {
	return func(text string) ([]kgo.Opt, error) { return []kgo.Opt{option(text)}, nil }
}

func integer[N int | int32, T kgo.Opt](option func(N) T) setting {
	return func(text string) ([]kgo.Opt, error) {
		number, err := strconv.ParseInt(text, 10, 32)
		return []kgo.Opt{option(N(number))}, err
	}
}

func millis[T kgo.Opt](option func(time.Duration) T) setting {
	return integer(func(ms int) T { return option(time.Duration(ms) * time.Millisecond) })
}

func both(first, second setting) setting {
	return func(text string) ([]kgo.Opt, error) {
		a, _ := first(text)
		b, err := second(text)
		return append(a, b...), err
	}
}

func choices(options map[string][]kgo.Opt) setting {
	return func(text string) ([]kgo.Opt, error) {
		if found, isKnown := options[text]; isKnown {
			return found, nil
		}
		return nil, errors.New("not among franz-go's")
	}
}

func balancers(text string) ([]kgo.Opt, error) {
	all := map[string]kgo.GroupBalancer{
		"RangeAssignor": kgo.RangeBalancer(), "RoundRobinAssignor": kgo.RoundRobinBalancer(),
		"StickyAssignor": kgo.StickyBalancer(), "CooperativeStickyAssignor": kgo.CooperativeStickyBalancer(),
	}
	var chosen []kgo.GroupBalancer
	for class := range strings.SplitSeq(text, ",") {
		balancer, isKnown := all[class[strings.LastIndex(class, ".")+1:]]
		if !isKnown {
			return nil, errors.New("not among franz-go's")
		}
		chosen = append(chosen, balancer)
	}
	return []kgo.Opt{kgo.Balancers(chosen...)}, nil
}

func ignored(string) ([]kgo.Opt, error) { return nil, nil }

type opts = []kgo.Opt

var settings = map[string]setting{
	"bootstrap.servers": func(text string) (opts, error) {
		return opts{kgo.SeedBrokers(strings.Split(text, ",")...)}, nil
	},
	"client.id":                          texts(kgo.ClientID),
	"client.rack":                        texts(kgo.Rack),
	"metadata.max.age.ms":                millis(kgo.MetadataMaxAge),
	"socket.connection.setup.timeout.ms": millis(kgo.DialTimeout),
	// A response may take twice this long: once on the leader and once in transit.
	"request.timeout.ms": both(millis(kgo.ProduceRequestTimeout), millis(kgo.RequestTimeoutOverhead)),
	"retry.backoff.ms":   millis(kgo.MetadataMinAge), // and see options
	// The Java client sends a larger record in its own batch; franz-go rejects it.
	"batch.size":       integer(kgo.ProducerBatchMaxBytes),
	"buffer.memory":    integer(kgo.MaxBufferedBytes),
	"linger.ms":        millis(kgo.ProducerLinger),
	"retries":          integer(kgo.RecordRetries),
	"transactional.id": texts(kgo.TransactionalID),
	// An idempotent producer never times out a record whose outcome is unknown.
	"delivery.timeout.ms":    millis(kgo.RecordDeliveryTimeout),
	"transaction.timeout.ms": millis(kgo.TransactionTimeout),
	"acks": choices(map[string]opts{"0": {kgo.RequiredAcks(kgo.NoAck())}, "1": {kgo.RequiredAcks(kgo.LeaderAck())},
		"all": nil, "-1": nil}),
	"compression.type": choices(map[string]opts{"none": {kgo.ProducerBatchCompression(kgo.NoCompression())},
		"gzip":   {kgo.ProducerBatchCompression(kgo.GzipCompression())},
		"snappy": {kgo.ProducerBatchCompression(kgo.SnappyCompression())},
		"lz4":    {kgo.ProducerBatchCompression(kgo.Lz4Compression())},
		"zstd":   {kgo.ProducerBatchCompression(kgo.ZstdCompression())}}),
	"isolation.level": choices(map[string]opts{"read_uncommitted": nil,
		"read_committed": {kgo.FetchIsolationLevel(kgo.ReadCommitted())}}),
	"auto.offset.reset": choices(map[string]opts{"earliest": {kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())},
		"latest": {kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())},
		"none":   {kgo.ConsumeResetOffset(kgo.NewOffset().AtCommitted())}}),
	"check.crcs":                choices(map[string]opts{"true": nil, "false": {kgo.DisableFetchCRCValidation()}}),
	"fetch.max.wait.ms":         millis(kgo.FetchMaxWait),
	"fetch.min.bytes":           integer(kgo.FetchMinBytes),
	"fetch.max.bytes":           integer(kgo.FetchMaxBytes),
	"max.partition.fetch.bytes": integer(kgo.FetchMaxPartitionBytes),
	"group.instance.id":         texts(kgo.InstanceID),
	"session.timeout.ms":        millis(kgo.SessionTimeout),
	"heartbeat.interval.ms":     millis(kgo.HeartbeatInterval),
	// Applies only to rebalances: a member that stops polling stays in the group.
	"max.poll.interval.ms":          millis(kgo.RebalanceTimeout),
	"partition.assignment.strategy": balancers,
	"group.protocol":                choices(groupProtocols),
	// Read in options, or where they are needed.
	"enable.idempotence": ignored, "max.in.flight.requests.per.connection": ignored,
	"retry.backoff.max.ms": ignored, "group.id": ignored,
	// The harness decides when to commit, and no guarantee depends on reconnect timing.
	"enable.auto.commit": ignored, "auto.commit.interval.ms": ignored,
	"reconnect.backoff.ms": ignored, "reconnect.backoff.max.ms": ignored,
}

// Options returns franz-go's options; an unsupported setting is rejected.
func options() []kgo.Opt {
	chosen := opts{
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
		kgo.RecordPartitioner(partitioner{kgo.UniformBytesPartitioner(64<<10, true, true, nil)}),
		kgo.MaxBufferedRecords(protocol.MaxQueued), // or Produce would block all later requests
		kgo.KeepControlRecords(), // positions must advance past them
	}
	// For non-Kafka brokers: franz-go cannot parse the responses of librdkafka's mock cluster
	// to the newest request versions.
	if versions := kversion.FromString(os.Getenv("FRANZ_GO_SPEAKS")); versions != nil {
		chosen = append(chosen, kgo.MaxVersions(versions))
	}
	// franz-go rejects a maximum age of its metadata below the minimum, which is 5 s by default.
	if age, err := strconv.Atoi(config["metadata.max.age.ms"]); err == nil && age < 5000 {
		chosen = append(chosen, kgo.MetadataMinAge(time.Duration(age)*time.Millisecond))
	}
	for name, text := range config {
		if protocol.IsSecurityKey(name) {
			continue
		}
		option, isKnown := settings[name]
		if !isKnown {
			panic(protocol.Invalid(name + ": not among franz-go's settings"))
		}
		found, err := option(text)
		if err != nil {
			panic(protocol.Invalid(name + "=" + text + ": " + err.Error()))
		}
		chosen = append(chosen, found...)
	}
	chosen = append(chosen, security()...)
	chosen = append(chosen, retryEOF...)
	least, _ := strconv.Atoi(cmp.Or(config["retry.backoff.ms"], "100"))
	most, _ := strconv.Atoi(cmp.Or(config["retry.backoff.max.ms"], "1000"))
	chosen = append(chosen, kgo.RetryBackoffFn(func(tries int) time.Duration {
		return time.Duration(min(least<<min(tries, 20), most)) * time.Millisecond
	}))
	acks, inFlight := cmp.Or(config["acks"], "all"), cmp.Or(config["max.in.flight.requests.per.connection"], "5")
	if isOn := acks == "all" || acks == "-1"; cmp.Or(config["enable.idempotence"], strconv.FormatBool(isOn)) == "true" {
		if inFlight != strconv.Itoa(idempotentInFlight) {
			panic(protocol.Invalid("max.in.flight.requests.per.connection=" + inFlight +
				": with idempotence franz-go has 5"))
		}
		return chosen
	}
	requests, _ := strconv.Atoi(inFlight)
	return append(chosen, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(requests))
}

func security() (chosen opts) {
	if secure := protocol.TLS(config); secure != nil {
		chosen = append(chosen, kgo.DialTLSConfig(secure))
	}
	credentials := scram.Auth{User: login.Username, Pass: login.Password}
	switch mechanism := protocol.Mechanism(config); mechanism {
	case "":
	case "PLAIN":
		chosen = append(chosen, kgo.SASL(plain.Auth{User: login.Username, Pass: login.Password}.AsMechanism()))
	case "SCRAM-SHA-256":
		chosen = append(chosen, kgo.SASL(credentials.AsSha256Mechanism()))
	case "SCRAM-SHA-512":
		chosen = append(chosen, kgo.SASL(credentials.AsSha512Mechanism()))
	default:
		panic(protocol.Invalid("sasl.mechanism=" + mechanism))
	}
	return chosen
}
