//go:build !fewer_assignors

package franzgo

import "github.com/twmb/franz-go/pkg/kgo"

var groupProtocols = map[string]opts{
	"classic":  nil,
	"consumer": {kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())},
}

// Otherwise a connection that is closed before its first response fails the request.
var retryEOF = opts{kgo.AlwaysRetryEOF()}
