package rank

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/mark"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// inputOf has a day for each word of a history. The word "new" starts a series, and the others are copies, whose ID is
// their position. "test:pass" and "test:fail" are verdicts, and the test "old" is that of an earlier release.
func inputOf(history string) Input {
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	in, r, series := Input{Name: "db"}, Repository{CreatedAt: make(map[string]time.Time)}, "a"
	var marks []*nodepb.BackupMark
	for i, word := range strings.Fields(history) {
		id, at, traits, size := strconv.Itoa(i), start.AddDate(0, 0, i), strings.Split(word, ","), int64(8<<20)
		if slices.Contains(traits, "small") {
			size = 1
		}
		switch traits[0] {
		case "new", "restored":
			series += "a"
			r.CreatedAt[series] = at
			if word == "restored" {
				marks = append(marks, &nodepb.BackupMark{Kind: mark.Restored, Subject: series, Topic: "origin"})
			}
		case "snapshot", "held":
			in.Snapshots = append(in.Snapshots, &nodepb.VolumeSnapshot{Id: id, CreatedAt: timestamppb.New(at), SizeBytes: size, Held: word == "held"})
		default:
			r.Backups = append(r.Backups, &nodepb.RepositoryBackup{Id: id, Series: series, At: timestamppb.New(at), SizeBytes: size, DiskBytes: size})
		}
		for j, trait := range traits {
			if test, verdict, ok := strings.Cut(trait, ":"); ok {
				kind := map[string]nodepb.BackupMark_Kind{"pass": mark.Passed, "fail": mark.Failed}[verdict]
				topic := strings.TrimSuffix(mark.TestTopic("db", test), "_old")
				marks = append(marks, &nodepb.BackupMark{Kind: kind, Subject: id, Topic: topic, At: timestamppb.New(at.Add(time.Duration(j/2) * time.Hour))})
			}
		}
	}
	mark.Attach(r.Backups, marks)
	in.Repositories = map[string]Repository{"db": r}
	return in
}

// TestCopies expects the best copy, or "?" and the candidates.
func TestCopies(t *testing.T) {
	week := strings.Repeat(" small", 7)
	for history, want := range map[string]string{
		"backup snapshot":                             "1",
		"snapshot backup":                             "1",
		"query:pass backup,query:fail,ready:pass":     "? 0 1",
		"query:pass backup,query:fail,query:pass":     "1",
		"query:fail ready:pass":                       "? 1",
		"query:fail query:pass":                       "1",
		"query:pass query:fail snapshot":              "? 0 1",
		"backup backup,old:fail,ready:pass":           "? 0 1",
		"backup old:fail,query:fail,query:pass":       "1",
		"backup old:fail query:pass":                  "2",
		"backup held":                                 "1",
		"backup held snapshot":                        "? 1 2",
		"backup held backup":                          "? 1 2",
		"held snapshot restored":                      "? 0 1",
		"held snapshot restored backup":               "3",
		"backup snapshot,small snapshot,small":        "? 0 2",
		"backup new snapshot,small":                   "? 0 2",
		"backup new small small":                      "? 0 3",
		"backup new small new small":                  "? 0 4",
		"backup new small backup":                     "3",
		"backup restored small":                       "2",
		"backup new" + week:                           "? 0 8",
		"backup new" + week + " small":                "9",
		"backup new" + week + " small snapshot,small": "10",
	} {
		r, got := Copies(inputOf(history)), "?"
		if r.Best != nil {
			got = r.Best.ID
		}
		for _, c := range r.Candidates {
			got += " " + c.ID
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", history, got, want)
		}
	}
}
