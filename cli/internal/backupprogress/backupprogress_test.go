package backupprogress

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	backuppb "github.com/muster/muster/proto/backup/v1"
)

func TestProgressIsNotRepeated(t *testing.T) {
	terminal := func() (int, int) { return 80, 24 }
	for name, tt := range map[string]struct {
		screen        func() (int, int)
		updates, want int
	}{
		"terminal":       {terminal, 20, 1},
		"log":            {nil, 20, 0},
		"log, long wait": {nil, 100, 1},
	} {
		var out strings.Builder
		now, left := time.Now(), tt.updates
		env := &command.Env{Err: &out, Screen: tt.screen, Now: func() time.Time { return now }}
		err := Follow(env, func() (*backuppb.RunVolumeBackupsResponse, error) {
			if left--; left < 0 {
				return nil, io.EOF
			}
			now = now.Add(period)
			return &backuppb.RunVolumeBackupsResponse{}, nil
		}, false)
		if got := strings.Count(out.String(), "\n"); err != nil || got != tt.want {
			t.Errorf("%s: %d lines, want %d; error %v", name, got, tt.want, err)
		}
	}
}
