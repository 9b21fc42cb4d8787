package stats

import (
	"time"

	samplespb "github.com/muster/muster/proto/samples/v1"
)

// sums adds up the periodic measurements of each service's tasks.
type sums struct {
	rounds int
	// elapsed is the time that the rounds cover. Each covers more than a period if the sampler has stalled.
	elapsed time.Duration
	// byService has CPU time in place of cores.
	byService map[string]*samplespb.Series
}

func (s *sums) add(tasks map[string]*task, elapsed time.Duration) {
	s.elapsed += elapsed
	if s.rounds++; s.byService == nil {
		s.byService = make(map[string]*samplespb.Series)
	}
	for _, t := range tasks {
		if t.series == nil {
			continue
		}
		cpu, memory := t.series.latest.values[cpuIndex], t.series.latest.values[memoryIndex]
		used := cpu - min(cpu, t.summedCPU)
		if t.summedCPU = cpu; t.about.GetEnded() && used == 0 {
			continue
		}
		sum := s.pointOf(t)
		if !t.about.GetEnded() && !t.isStopped {
			sum.Tasks++
		}
		sum.Cores += float32(used)
		sum.MemoryBytes += memory
		sum.PeakMemoryBytes = max(sum.GetPeakMemoryBytes(), memory)
		sum.MemoryLimitBytes = max(sum.GetMemoryLimitBytes(), uint64(t.about.GetLimitMemoryBytes()))
	}
}

func (s *sums) pointOf(t *task) *samplespb.Point {
	id := t.about.GetServiceId()
	if s.byService[id] == nil {
		s.byService[id] = &samplespb.Series{
			Subject: &samplespb.Subject{Kind: samplespb.Kind_KIND_SERVICE, Id: id, Name: t.about.GetServiceName()}, Points: []*samplespb.Point{{}},
		}
	}
	return s.byService[id].GetPoints()[0]
}

// TakeMeans returns the usage of each service since the previous call, as a series with one point, by service ID. It
// covers the measurements of Run, and takes none itself. ok is false if there was none.
func (s *Sampler) TakeMeans() (byService map[string]*samplespb.Series, ok bool) {
	if !s.lock() {
		return nil, false
	}
	defer s.unlock()
	taken := s.sums
	s.sums = sums{}
	for _, series := range taken.byService {
		p := series.GetPoints()[0]
		p.Tasks /= float32(taken.rounds)
		p.Cores /= float32(max(taken.elapsed, 1))
		p.MemoryBytes /= uint64(taken.rounds)
	}
	return taken.byService, taken.rounds > 0
}
