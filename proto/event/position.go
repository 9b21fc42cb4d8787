package event

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	eventspb "github.com/muster/muster/proto/events/v1"
)

// Before reports whether a comes before b. nil is the position before all events.
func Before(a, b *eventspb.Position) bool {
	if a.GetIndex() != b.GetIndex() {
		return a.GetIndex() < b.GetIndex()
	}
	return cmp.Or(a.GetNumber(), math.MaxUint32) < cmp.Or(b.GetNumber(), math.MaxUint32)
}

// FormatPosition returns INDEX.NUMBER, or only INDEX for the position after all events of that log entry.
func FormatPosition(p *eventspb.Position) string {
	if p.GetNumber() == 0 {
		return strconv.FormatUint(p.GetIndex(), 10)
	}
	return fmt.Sprintf("%d.%d", p.GetIndex(), p.GetNumber())
}

// ParsePosition is the inverse of FormatPosition. Its error is an InvalidArgument.
func ParsePosition(s string) (*eventspb.Position, error) {
	first, second, hasNumber := strings.Cut(s, ".")
	index, err := strconv.ParseUint(first, 10, 64)
	var number uint64
	if err == nil && hasNumber {
		number, err = strconv.ParseUint(second, 10, 32)
	}
	if err != nil || hasNumber && number == 0 {
		return nil, errdefs.ErrInvalidArgument.WithMessage("must be the position of an event, such as 812.3, or a log index, such as 812")
	}
	return &eventspb.Position{Index: index, Number: uint32(number)}, nil
}
