package main

import (
	"testing"

	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/image/buildconfig"
)

func TestCacheLeavesAFifthOfASmallDiskAvailable(t *testing.T) {
	for _, rule := range gcPolicy(buildconfig.Config{CacheBytes: 10 << 30}, diskspace.Usage{Size: 1000, Withheld: 50})[1:] {
		if rule.MinFreeSpace != 250 {
			t.Errorf("%+v, want 200 available and 50 withheld bytes to stay free", rule)
		}
	}
}
