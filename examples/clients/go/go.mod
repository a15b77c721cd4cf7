module kafka-chaos-franz-go-client

go 1.26.0

require kafka-chaos/adapters v0.0.0

require (
	github.com/klauspost/compress v1.20.4 // indirect
	github.com/pierrec/lz4/v4 v4.1.33 // indirect
	github.com/twmb/franz-go v1.22.3 // indirect
	github.com/twmb/franz-go/pkg/kadm v1.19.0 // indirect
	github.com/twmb/franz-go/pkg/kmsg v1.15.1 // indirect
)

replace kafka-chaos/adapters => ../../../workloads/clients/adapters/go
