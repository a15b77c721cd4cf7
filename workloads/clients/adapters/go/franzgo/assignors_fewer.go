//go:build fewer_assignors

package franzgo

// For releases without kgo.ServerSideBalancer.
var groupProtocols = map[string]opts{"classic": nil}
