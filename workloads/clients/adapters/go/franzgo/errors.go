package franzgo

import (
	"context"
	"errors"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// These errors make a client or its transactional id unusable.
var fatal = []*kerr.Error{
	kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping, kerr.InvalidTxnState,
	kerr.OutOfOrderSequenceNumber, kerr.TransactionalIDAuthorizationFailed, kerr.FencedInstanceID,
	kerr.ClusterAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.UnsupportedVersion,
}

// franz-go has no error type for a batch that fails its checksum or cannot be parsed.
var unreadableBatch = regexp.MustCompile(`encoded (crc|length) \S+ does not match|unknown magic`)

// Client-side errors use librdkafka's names, because Kafka defines none.
func problemOf(err error) problem {
	if failure, isOurs := errors.AsType[problem](err); isOurs {
		return failure
	}
	failure := problem{Name: "_FAIL", Message: err.Error(), Fatal: errors.Is(err, kgo.ErrClientClosed)}
	_, isNetwork := errors.AsType[net.Error](err)
	// franz-go suspects wrong TLS or SASL settings, but a port proxy does this while its broker is down.
	_, isClosedAtOnce := errors.AsType[*kgo.ErrFirstReadEOF](err)
	if known, isKafka := errors.AsType[*kerr.Error](err); isKafka {
		failure.Name, failure.Code, failure.Retriable = known.Message, &known.Code, known.Retriable
		failure.Fatal = slices.Contains(fatal, known)
		failure.Abortable = config["transactional.id"] != "" && !failure.Fatal && !failure.Retriable
	} else if slices.ContainsFunc([]error{context.DeadlineExceeded, kgo.ErrRecordTimeout, kgo.ErrRecordRetries},
		func(late error) bool { return errors.Is(err, late) }) {
		failure.Name, failure.Retriable = "_TIMED_OUT", true
	} else if isNetwork || isClosedAtOnce || kgo.IsRetryableBrokerErr(err) {
		failure.Name, failure.Retriable = "_TRANSPORT", true
	} else if unreadableBatch.MatchString(failure.Message) {
		failure.Name = "_BAD_MSG"
	} else if strings.Contains(failure.Message, "unable to decompress batch") {
		failure.Name = "_BAD_COMPRESSION"
	}
	return failure
}

// Flag fails with an error whose retriable, abortable and fatal flags the caller sets.
func flag(err error, set func(*problem)) {
	if err != nil {
		failure := problemOf(err)
		failure.Abortable = false
		set(&failure)
		panic(failure)
	}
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
