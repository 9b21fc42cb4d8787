package samplelog

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/samples"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// minSeconds is the recorded part of a minute below which the minute is a gap. A quick restart of the daemon is not one.
const minSeconds = 45

// reading sums the selected samples of a period by step. It is a [visitor].
type reading struct {
	period   samples.Period
	selector *samplespb.Selector

	series map[samples.Key]*sums
	points int
	// minutes and steps have the recorded time.
	minutes, steps []span

	// inFile has the series of the current file's subjects, and nil for those that are not selected.
	inFile []*sums
	// step and seconds belong to the current record.
	step    uint32
	seconds uint64
}

// sums is a series in its stored form.
type sums struct {
	subject *samplespb.Subject
	byStep  map[uint32]values
}

// read returns InvalidArgument if the result has too many points. A file that is missing or damaged is a gap.
func (l *Log) read(ctx context.Context, p samples.Period, sel *samplespb.Selector) (*reading, error) {
	select {
	case l.readers <- struct{}{}:
		defer func() { <-l.readers }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	r := newReading(p, sel)
	for _, f := range l.filesIn(p) {
		r.inFile = r.inFile[:0]
		decode(l.content(f), r)
		if r.points > samples.MaxPoints {
			return nil, samples.ErrTooManyPoints()
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	return r, nil
}

func newReading(p samples.Period, sel *samplespb.Selector) *reading {
	return &reading{
		period: p, selector: sel, series: make(map[samples.Key]*sums),
		minutes: make([]span, p.End.Sub(p.Start)/samples.Resolution), steps: make([]span, p.Len()),
	}
}

func (r *reading) subject(s *samplespb.Subject) {
	key := samples.KeyOf(s)
	if r.series[key] == nil && samples.MaySelect(r.selector, s) {
		r.series[key] = &sums{byStep: make(map[uint32]values)}
	}
	if r.series[key] != nil {
		r.series[key].subject = s // the latest labels apply
	}
	r.inFile = append(r.inFile, r.series[key])
}

func (r *reading) record(s span) bool {
	if s.minute.Before(r.period.Start) || !s.minute.Before(r.period.End) {
		return false
	}
	r.step, r.seconds = uint32(r.period.Index(s.minute)), s.seconds
	for _, sum := range []*span{&r.minutes[s.minute.Sub(r.period.Start)/samples.Resolution], &r.steps[r.step]} {
		sum.seconds += s.seconds
		sum.routeSeconds += s.routeSeconds
	}
	return true
}

func (r *reading) row(subject int, v values) {
	s := r.inFile[subject]
	if s == nil {
		return
	}
	sum := s.byStep[r.step]
	if sum == nil {
		sum = make(values, widthOf(s.subject.GetKind()))
		s.byStep[r.step] = sum
		r.points++
	}
	sum.add(s.subject.GetKind(), v, r.seconds)
}

// send sends the series that have points.
func (r *reading) send(send func([]*samplespb.Series) error) error {
	found := slices.DeleteFunc(slices.Collect(maps.Values(r.series)), func(s *sums) bool { return len(s.byStep) == 0 })
	return samples.SendChunks(found, r.convert, send)
}

func (r *reading) convert(s *sums) *samplespb.Series {
	series, kind := &samplespb.Series{Subject: s.subject}, s.subject.GetKind()
	for _, step := range slices.Sorted(maps.Keys(s.byStep)) {
		seconds := r.steps[step].seconds
		if kind == samples.Route {
			seconds = r.steps[step].routeSeconds
		}
		series.Points = append(series.Points, s.byStep[step].point(kind, step, seconds))
	}
	return series
}

// gaps returns the runs of minutes that were not recorded.
func (r *reading) gaps() (gaps []*samplespb.Gap) {
	var last *samplespb.Gap
	at := func(minute int) *timestamppb.Timestamp {
		return timestamppb.New(r.period.Start.Add(time.Duration(minute) * samples.Resolution))
	}
	for i, m := range r.minutes {
		switch onlyRoutes := m.seconds >= minSeconds; {
		case m.routeSeconds >= minSeconds:
			last = nil
		case last != nil && last.GetOnlyRoutes() == onlyRoutes:
			last.End = at(i + 1)
		default:
			last = &samplespb.Gap{Start: at(i), End: at(i + 1), OnlyRoutes: onlyRoutes, Reason: "it has no samples"}
			if onlyRoutes {
				last.Reason = "its proxy did not respond"
			}
			gaps = append(gaps, last)
		}
	}
	return gaps
}
