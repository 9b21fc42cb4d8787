package backups

import (
	"context"
	"fmt"
	"time"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/backup"
)

// hazardTimeout limits how long an unresponsive server delays a change of the schedule.
const hazardTimeout = 5 * time.Second

// Hazards describes the settings of the schedule's bucket that endanger the backups. It omits lifecycle rules that the
// access key may not read.
func (s *Scheduler) Hazards(ctx context.Context) (hazards []string) {
	st := s.cfg.Store.State()
	to, _ := s.destinationOf(st) // the first backup reports an error
	b, isBucket := to.(bucket)
	if !isBucket {
		return nil
	}
	if ignored := b.s3.Ignored(); ignored != "" {
		hazards = append(hazards, ignored)
	}
	defer s.web.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, hazardTimeout)
	defer cancel()
	repositories := b.prefix + st.Cluster().GetId() + "-"
	rules, _ := b.s3.DestructiveRules(ctx, repositories)
	for _, id := range rules {
		hazards = append(hazards, fmt.Sprintf("the bucket's lifecycle rule %s expires or archives objects in %s*, which destroys all backups of volumes and images, "+
			"including the newest: limit the rule to noncurrent versions, or to the prefix %s", text.Quote(id), repositories, b.prefix+backup.FilePrefix))
	}
	return hazards
}
