package observe

import (
	"cmp"
	"strconv"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/errtext"
)

// The default and maximum number of lines or events on a page.
const defaultTail, maxTail = 100, 1000

// span is the range of logs or events that a page requests.
type span struct {
	since, until *timestamppb.Timestamp
	tail         int64
}

// spanOf reads the parameters "since", "until" and "tail".
func spanOf(r *ui.Request) (s span, err error) {
	if s.tail, err = flags.Int(1, maxTail).Parse(cmp.Or(r.Param("tail"), strconv.Itoa(defaultTail))); err != nil {
		return s, errtext.Invalidf("tail %.64q: %w", r.Param("tail"), err)
	}
	if s.since, err = ui.TimeParam(r, "since"); err != nil {
		return s, err
	}
	s.until, err = ui.TimeParam(r, "until")
	return s, err
}
