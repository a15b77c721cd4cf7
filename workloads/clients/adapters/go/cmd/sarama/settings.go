package main

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"

	"kafka-chaos/adapters/protocol"
)

// As in the Java client.
const joinMargin = 5 * time.Second

var assignors = map[string]func() sarama.BalanceStrategy{
	"RangeAssignor":      sarama.NewBalanceStrategyRange,
	"RoundRobinAssignor": sarama.NewBalanceStrategyRoundRobin,
}

// Configure applies the settings that sarama has. The others are the harness's tuning.
func configure(login protocol.Login) *sarama.Config {
	c := sarama.NewConfig()
	c.Producer.Return.Successes, c.Consumer.Return.Errors = true, true
	c.Consumer.Offsets.AutoCommit.Enable = isAutomatic
	millis("auto.commit.interval.ms", &c.Consumer.Offsets.AutoCommit.Interval)
	c.Producer.Partitioner = newPartitioner
	c.ClientID, c.RackID = cmp.Or(config["client.id"], c.ClientID), config["client.rack"]
	millis("socket.connection.setup.timeout.ms", &c.Net.DialTimeout)
	millis("metadata.max.age.ms", &c.Metadata.RefreshFrequency)
	if millis("request.timeout.ms", &c.Producer.Timeout) {
		// A response may take twice this long: once on the leader and once in transit.
		c.Net.ReadTimeout = 2 * c.Producer.Timeout
	}
	configureProducer(c)
	configureConsumer(c)
	configureSecurity(c, login)
	if err := c.Validate(); err != nil {
		panic(protocol.Invalid(err.Error()))
	}
	return c
}

func configureProducer(c *sarama.Config) {
	p := &c.Producer
	if config["acks"] == "all" {
		p.RequiredAcks = sarama.WaitForAll
	} else {
		integer("acks", &p.RequiredAcks)
	}
	if text, isSet := config["enable.idempotence"]; isSet {
		p.Idempotent = text == "true"
	}
	integer("retries", &p.Retry.Max)
	integer("max.in.flight.requests.per.connection", &c.Net.MaxOpenRequests)
	integer("max.request.size", &p.MaxMessageBytes)
	millis("linger.ms", &p.Flush.Frequency)
	p.Transaction.ID = config["transactional.id"]
	millis("transaction.timeout.ms", &p.Transaction.Timeout)
	if err := p.Compression.UnmarshalText([]byte(cmp.Or(config["compression.type"], "none"))); err != nil {
		panic(protocol.Invalid("compression.type: " + err.Error()))
	}
}

func configureConsumer(c *sarama.Config) {
	fetch, group := &c.Consumer.Fetch, &c.Consumer.Group
	integer("fetch.min.bytes", &fetch.Min)
	integer("max.partition.fetch.bytes", &fetch.Default)
	millis("fetch.max.wait.ms", &c.Consumer.MaxWaitTime)
	millis("session.timeout.ms", &group.Session.Timeout)
	millis("heartbeat.interval.ms", &group.Heartbeat.Interval)
	// Applies only to rebalances: a member that stops polling stays in the group.
	millis("max.poll.interval.ms", &group.Rebalance.Timeout)
	if _, isMember := config["heartbeat.interval.ms"]; isMember {
		// sarama has one timeout for all responses, and that of a JoinGroup may take a whole rebalance.
		c.Net.ReadTimeout = max(c.Net.ReadTimeout, group.Rebalance.Timeout+joinMargin)
	}
	group.InstanceId = config["group.instance.id"]
	// The default Version of older releases has no static membership.
	if group.InstanceId != "" && !c.Version.IsAtLeast(sarama.V2_3_0_0) {
		c.Version = sarama.V2_3_0_0
	}
	if config["isolation.level"] == "read_committed" {
		c.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	if config["auto.offset.reset"] == "earliest" {
		c.Consumer.Offsets.Initial = sarama.OffsetOldest
	}
	if config["group.protocol"] == "consumer" {
		panic(protocol.Invalid("sarama has no KIP-848 consumer"))
	}
	if class := config["partition.assignment.strategy"]; class != "" {
		strategy, isKnown := assignors[class[strings.LastIndex(class, ".")+1:]]
		if !isKnown {
			panic(protocol.Invalid("this sarama has no " + class))
		}
		group.Rebalance.GroupStrategies = []sarama.BalanceStrategy{strategy()}
	}
}

func configureSecurity(c *sarama.Config, login protocol.Login) {
	c.Net.TLS.Config = protocol.TLS(config)
	c.Net.TLS.Enable = c.Net.TLS.Config != nil
	mechanism := protocol.Mechanism(config)
	if mechanism == "" {
		return
	}
	sasl := &c.Net.SASL
	sasl.Enable, sasl.Mechanism = true, sarama.SASLMechanism(mechanism)
	sasl.User, sasl.Password = login.Username, login.Password
	hashes := map[string]scram.HashGeneratorFcn{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512}
	sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{hash: hashes[mechanism]} }
}

// sarama leaves SCRAM to the application.
type scramClient struct {
	*scram.ClientConversation
	hash scram.HashGeneratorFcn
}

func (s *scramClient) Begin(user, password, authorizationID string) error {
	client, err := s.hash.NewClient(user, password, authorizationID)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}

// Integer copies a setting to a field if it is set, and reports whether it is.
func integer[N ~int | ~int16 | ~int32](name string, field *N) bool {
	text, isSet := config[name]
	if isSet {
		number, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			panic(protocol.Invalid(name + ": " + err.Error()))
		}
		*field = N(number)
	}
	return isSet
}

func millis(name string, field *time.Duration) bool {
	var ms int
	isSet := integer(name, &ms)
	if isSet {
		*field = time.Duration(ms) * time.Millisecond
	}
	return isSet
}
