// Package protocol reads and writes the client protocol of docs/reference/workloads.md.
package protocol

import (
	"encoding/json"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

const (
	// MaxQueued is large enough that the end of input is noticed while the client is blocked.
	MaxQueued = 1 << 17
	// Unlimited is the reported value of a setting that has no limit.
	Unlimited = 1<<31 - 1
)

var (
	requests = make(chan Request, MaxQueued)
	output   sync.Mutex
	perform  func(Request) Response
)

type Response map[string]any

type Request struct {
	ID                  int64
	Op, Kind, Topic     string
	Topics              []string
	Config              map[string]string
	SASL                Login
	Positions, Async    bool
	Automatic           bool
	Key, Value          []byte
	Headers             []Header
	Partition           json.RawMessage // a number or a Place
	Partitions, Offsets []Place
	Group               []any
	Max                 int
	TimeoutMs           int64 `json:"timeout_ms"`
	CallbackMs          int64 `json:"callback_ms"`
}

// Callback returns how long the delivery callback of a produce request must take.
func (r Request) Callback() time.Duration { return time.Duration(r.CallbackMs) * time.Millisecond }

type Login struct{ Username, Password string }

type Header struct {
	Key   string
	Value []byte
}

func (h *Header) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &[]any{&h.Key, &h.Value})
}

// A Place is a partition and, for some requests, an offset in it.
type Place struct {
	Topic     string
	Partition int32
	At        any // a float64, "beginning", "end", or nil to continue
}

func (p *Place) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &[]any{&p.Topic, &p.Partition, &p.At})
}

// Place returns the partition of a consumer's request.
func (r Request) Place() (p Place) {
	if err := json.Unmarshal(r.Partition, &p); err != nil {
		panic(Problem{Name: "_INVALID_ARG", Message: err.Error()})
	}
	return p
}

// PartitionNumber returns the partition of a produce request, if it names one.
func (r Request) PartitionNumber() (number int32, isNamed bool) {
	err := json.Unmarshal(r.Partition, &number)
	return number, err == nil
}

// A Problem is the error of a response. A handler fails a request by panicking with one.
type Problem struct {
	Name       string  `json:"name"`
	Code       *int16  `json:"code,omitempty"`
	Message    string  `json:"message"`
	Retriable  bool    `json:"retriable"`
	Fatal      bool    `json:"fatal"`
	Abortable  bool    `json:"abortable"`
	Partitions [][]any `json:"partitions,omitempty"`
}

func (p Problem) Error() string { return p.Name + ": " + p.Message }

// Invalid returns the error for a setting that the library cannot take.
func Invalid(message string) Problem { return Problem{Name: "_INVALID_ARG", Message: message} }

// Serve performs requests until the input ends. A handler that returns nil responds later itself.
func Serve(handler func(Request) Response) {
	perform = handler
	go func() {
		for lines := json.NewDecoder(os.Stdin); ; {
			var r Request
			if lines.Decode(&r) != nil {
				os.Exit(0) // like a crash: no clean disconnect from the cluster
			}
			requests <- r
		}
	}()
	for {
		handle(<-requests)
	}
}

func handle(r Request) {
	defer func() {
		switch failure := recover().(type) {
		case nil:
		case Problem:
			Respond(r.ID, Response{"error": failure})
		default:
			panic(failure)
		}
	}()
	if response := perform(r); response != nil {
		Respond(r.ID, response)
	}
}

func Respond(id int64, response Response) {
	response["id"] = id
	line, _ := json.Marshal(response)
	output.Lock()
	defer output.Unlock()
	os.Stdout.Write(append(line, '\n'))
}

// Rebalance reports an event of a poll, and serves requests until the harness resumes.
func Rebalance(poll int64, event string, partitions [][]any) {
	Respond(poll, Response{"event": event, "partitions": partitions})
	for r := <-requests; r.Op != "resume"; r = <-requests {
		handle(r)
	}
}

// Record returns a record as a poll lists it.
func Record(topic string, partition int32, offset int64, key, value []byte, headers [][]any) []any {
	record := []any{topic, partition, offset, key, value}
	if len(headers) > 0 {
		return append(record, headers)
	}
	return record
}

// Guarantees returns the `settings` or `defaults` of an `open` response.
func Guarantees(acks int, isIdempotent bool, retries int64, inFlight int) Response {
	return Response{
		"acks":        map[int]string{-1: "all", 0: "0", 1: "1"}[acks],
		"idempotence": isIdempotent, "retries": min(retries, Unlimited), "max_in_flight": inFlight,
	}
}

// Version returns the version of a linked module, or the folder that replaces it.
func Version(path string) string {
	build, _ := debug.ReadBuildInfo()
	for _, module := range build.Deps {
		if module.Path == path && module.Replace != nil {
			return module.Replace.Path
		}
		if module.Path == path {
			return strings.TrimPrefix(module.Version, "v")
		}
	}
	return "unknown"
}
