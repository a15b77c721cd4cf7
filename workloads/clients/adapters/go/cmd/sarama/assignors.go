//go:build !fewer_assignors

package main

import "github.com/IBM/sarama"

func init() {
	assignors["CooperativeStickyAssignor"] = sarama.NewBalanceStrategyCooperativeSticky
}
