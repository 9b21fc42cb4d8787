package samples

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

const (
	// MaxPoints limits the points of one request, and so its memory. A week of 1,500 subjects at the default step has half.
	MaxPoints = 2_000_000
	// chunkPoints is the number of points after which a response ends.
	chunkPoints = 5000
)

// ErrTooManyPoints returns the InvalidArgument error of a request that exceeds [MaxPoints].
func ErrTooManyPoints() error {
	return errtext.Invalidf("the result has more than %d points: use a longer step, a shorter period or fewer subjects", MaxPoints)
}

// Node identifies the source of samples. Times before JoinedAt are not gaps.
type Node struct {
	ID, Name string
	JoinedAt time.Time
}

// Merger combines the responses of nodes. It is not safe for concurrent use.
type Merger struct {
	period Period
	series map[Key]*samplespb.Series
	points int
	gaps   []*samplespb.Gap
	// hasRequests is true for the steps in which some node has recorded its requests.
	hasRequests []bool
}

// NewMerger returns a merger without series.
func NewMerger(p Period) *Merger {
	return &Merger{period: p, series: make(map[Key]*samplespb.Series), hasRequests: make([]bool, p.Len())}
}

// AddGaps adds all gaps of a node. It must be called once for each node, also if the node has no gaps.
func (m *Merger) AddGaps(n Node, gaps []*samplespb.Gap) {
	missing := make([]time.Duration, m.period.Len())
	firstMinute := n.JoinedAt.Add(Resolution - 1).Truncate(Resolution)
	for _, g := range gaps {
		start, end := later(g.GetStart().AsTime(), m.period.Start), earlier(g.GetEnd().AsTime(), m.period.End)
		for step := m.period.Index(start); step < len(missing) && m.period.At(step).Before(end); step++ {
			missing[step] += earlier(end, m.period.At(step+1)).Sub(later(start, m.period.At(step)))
		}
		// The minute in which a node joins is always partial, so it counts only as part of a longer gap.
		if start = later(start, n.JoinedAt.Truncate(Resolution)); start.Before(end) && end.After(firstMinute) {
			m.gaps = append(m.gaps, &samplespb.Gap{
				NodeId: n.ID, NodeName: n.Name, Start: timestamppb.New(start), End: timestamppb.New(end),
				Reason: text.Clean(g.GetReason(), text.MaxObserved), OnlyRoutes: g.GetOnlyRoutes(),
			})
		}
	}
	for step, d := range missing {
		if d < m.period.At(step+1).Sub(m.period.At(step)) {
			m.hasRequests[step] = true
		}
	}
}

// AddLostNode adds the gap of a node that was removed from the cluster at some time.
func (m *Merger) AddLostNode(n Node, removedAt time.Time) {
	before := Period{Start: m.period.Start, End: earlier(removedAt.Truncate(Resolution), m.period.End)}
	if before.Start.Before(before.End) {
		g := before.Gap(leftCluster)
		g.NodeId, g.NodeName = n.ID, n.Name
		m.gaps = append(m.gaps, g)
	}
}

// AddSeries adds some series of a node, which it may modify. It fails if the total exceeds [MaxPoints].
func (m *Merger) AddSeries(n Node, series []*samplespb.Series) error {
	for _, s := range series {
		subject := s.GetSubject()
		if subject == nil {
			continue
		}
		text.CleanMessage(subject)
		subject.NodeId, subject.NodeName = "", ""
		if IsLocal(subject) {
			subject.NodeId, subject.NodeName = n.ID, n.Name
		}
		sum := m.Include(subject)
		if !slices.Contains(sum.GetNodeIds(), n.ID) {
			sum.NodeIds = append(sum.NodeIds, n.ID)
		}
		before := len(sum.GetPoints())
		addPoints(sum, slices.DeleteFunc(s.GetPoints(), func(p *samplespb.Point) bool { return int(p.GetStep()) >= m.period.Len() }))
		if m.points += len(sum.GetPoints()) - before; m.points > MaxPoints {
			return ErrTooManyPoints()
		}
	}
	return nil
}

// Points returns the number of points that have been merged.
func (m *Merger) Points() int { return m.points }

// Include returns the series of a subject, and adds an empty series if there is none.
func (m *Merger) Include(s *samplespb.Subject) *samplespb.Series {
	key := KeyOf(s)
	if m.series[key] == nil {
		m.series[key] = &samplespb.Series{Subject: s}
	}
	return m.series[key]
}

// Send sends the result, with the series whose subjects pass a filter. The filter may complete the subjects.
func (m *Merger) Send(filter func(*samplespb.Subject) bool, send func(*samplespb.GetHistoryResponse) error) error {
	series := slices.DeleteFunc(slices.Collect(maps.Values(m.series)), func(s *samplespb.Series) bool { return !filter(s.GetSubject()) })
	slices.SortFunc(series, Compare)
	slices.SortStableFunc(m.gaps, func(a, b *samplespb.Gap) int { return cmp.Compare(a.GetNodeName(), b.GetNodeName()) })
	if err := send(&samplespb.GetHistoryResponse{Period: m.period.Message(), Gaps: m.gaps}); err != nil {
		return err
	}
	var zeros []*samplespb.Point
	for step, isRecorded := range m.hasRequests {
		if isRecorded {
			zeros = append(zeros, &samplespb.Point{Step: uint32(step)})
		}
	}
	complete := func(s *samplespb.Series) *samplespb.Series {
		slices.Sort(s.GetNodeIds())
		if s.GetSubject().GetKind() == Route { // in a copy, so that only one chunk of zeros is in memory
			s = &samplespb.Series{Subject: s.GetSubject(), NodeIds: s.GetNodeIds(), Points: slices.Clone(s.GetPoints())}
			addPoints(s, zeros)
		}
		return s
	}
	return SendChunks(series, complete, func(chunk []*samplespb.Series) error { return send(&samplespb.GetHistoryResponse{Series: chunk}) })
}

// SendChunks converts items to series, and sends them in groups that fit into a response.
func SendChunks[T any](items []T, convert func(T) *samplespb.Series, send func([]*samplespb.Series) error) error {
	const subjectCost = 100 // the size of a subject with labels, in points
	var chunk []*samplespb.Series
	var points int
	for i, item := range items {
		s := convert(item)
		chunk = append(chunk, s)
		if points += subjectCost + len(s.GetPoints()); points < chunkPoints && i < len(items)-1 {
			continue
		}
		if err := send(chunk); err != nil {
			return err
		}
		chunk, points = nil, 0
	}
	return nil
}
