package kernel

import (
	"errors"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
)

// TestRetryDump checks that an interrupted netlink dump is retried.
func TestRetryDump(t *testing.T) {
	calls := 0
	list := func() ([]int, error) {
		if calls++; calls < 4 {
			return []int{1}, netlink.ErrDumpInterrupted
		}
		return []int{1, 2}, nil
	}
	if got, err := RetryDump(list); err != nil || !slices.Equal(got, []int{1, 2}) || calls != 4 {
		t.Errorf("%v, %v after %d lists", got, err, calls)
	}
	calls = -100
	if _, err := RetryDump(list); !errors.Is(err, netlink.ErrDumpInterrupted) {
		t.Errorf("RetryDump of a dump that is always interrupted = %v", err)
	}
}
