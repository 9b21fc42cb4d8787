// Package samples has the rules about the last week's samples that nodes, managers and clients share. Clients start
// with [Load]. daemon/internal/samplelog/DESIGN.md describes the design.
package samples

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/errtext"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

const (
	// Resolution is the time span of one sample.
	Resolution = time.Minute
	// Retention is how long a node keeps a sample.
	Retention = 7 * 24 * time.Hour
	// WriteDelay is the time after the end of a minute by which nodes have recorded it.
	WriteDelay = 5 * time.Second
	// defaultSteps is the number of steps of a period without an explicit step, at most, before it is rounded.
	defaultSteps = 720
)

// Period is a sequence of equal steps. End may cut the last step short.
type Period struct {
	Start, End time.Time
	Step       time.Duration
}

// Len returns the number of steps.
func (p Period) Len() int { return int((p.End.Sub(p.Start) + p.Step - 1) / p.Step) }

// At returns the start of a step. For Len, it returns End.
func (p Period) At(step int) time.Time {
	return earlier(p.Start.Add(time.Duration(step)*p.Step), p.End)
}

// Index returns the step that contains a time of the period.
func (p Period) Index(t time.Time) int { return int(t.Sub(p.Start) / p.Step) }

// Message returns the period's form in the API.
func (p Period) Message() *samplespb.Period {
	return &samplespb.Period{Start: timestamppb.New(p.Start), End: timestamppb.New(p.End), Step: durationpb.New(p.Step)}
}

// Gap returns a gap that covers the period.
func (p Period) Gap(reason string) *samplespb.Gap {
	return &samplespb.Gap{Start: timestamppb.New(p.Start), End: timestamppb.New(p.End), Reason: reason}
}

// PeriodOf is the inverse of [Period.Message]. It returns InvalidArgument for a period that [Resolve] cannot return.
func PeriodOf(m *samplespb.Period) (Period, error) {
	p := Period{Start: m.GetStart().AsTime(), End: m.GetEnd().AsTime(), Step: m.GetStep().AsDuration()}
	if err := CheckStep(p.Step); err != nil {
		return Period{}, err
	}
	isAligned := p.Start.Equal(p.Start.Truncate(Resolution)) && p.End.Equal(p.End.Truncate(Resolution))
	if span := p.End.Sub(p.Start); !isAligned || span <= 0 || span > Retention+2*p.Step {
		return Period{}, errtext.Invalidf("period from %s to %s: must be whole minutes, and at most a week", format(p.Start), format(p.End))
	}
	return p, nil
}

// CheckStep returns InvalidArgument unless a duration can be the step of a period.
func CheckStep(step time.Duration) error {
	if step < Resolution || step > Retention || step%Resolution != 0 {
		return errtext.Invalidf("step %s: must be whole minutes, from 1m to 7d", step)
	}
	return nil
}

// Resolve returns the period of a request, or InvalidArgument.
func Resolve(r *samplespb.GetHistoryRequest, now time.Time) (Period, error) {
	until := now
	if r.GetUntil() != nil {
		until = r.GetUntil().AsTime()
	}
	since := earlier(until, now).Add(-time.Hour)
	if r.GetSince() != nil {
		since = r.GetSince().AsTime()
	}
	oldest := now.Add(-Retention)
	switch {
	case since.After(now):
		return Period{}, errtext.Invalidf("since %s is in the future", format(since))
	case until.Before(since):
		return Period{}, errtext.Invalidf("until %s is before since %s", format(until), format(since))
	case until.Before(oldest):
		return Period{}, errtext.Invalidf("until %s is too long ago: samples are kept for a week", format(until))
	}
	since, until = later(since, oldest), earlier(until, now)
	p := Period{Step: defaultStep(until.Sub(since))}
	if r.GetStep() != nil {
		p.Step = r.GetStep().AsDuration()
	}
	if err := CheckStep(p.Step); err != nil {
		return Period{}, err
	}
	p.End = earlier(until.Add(p.Step-1).Truncate(p.Step), now.Add(-WriteDelay).Truncate(Resolution))
	p.Start = earlier(since, p.End.Add(-Resolution)).Truncate(p.Step)
	return p, nil
}

func defaultStep(span time.Duration) time.Duration {
	for _, step := range []time.Duration{time.Minute, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute} {
		if span.Truncate(step) <= defaultSteps*step {
			return step
		}
	}
	return 15 * time.Minute
}

func format(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
