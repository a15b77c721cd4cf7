//go:build fewer_assignors

package franzgo

// For releases without kgo.ServerSideBalancer.
var groupProtocols = map[string]opts{"classic": nil}

// Some of these releases also lack kgo.AlwaysRetryEOF, so the error is only reported as retriable.
var retryEOF opts
