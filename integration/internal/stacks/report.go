package stacks

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// report is the list of versions that a failed deploy prints.
type report struct {
	// partly is set if some of the new version remains.
	partly   bool
	services map[string]state // by the name in the Compose file
	// undo has the arguments of the command that undoes the deploy, if there is one.
	undo []string
}

// state is one line of a report.
type state struct {
	text string
	// runs is "unchanged", "new", "previous", or "" for a mix, which has the two counts instead.
	runs                    string
	newCount, previousCount int
	failed, hasRemark       bool
}

var (
	statePattern = regexp.MustCompile(`^(?:(unchanged|new|previous)|(\d+) of \d+ new, (\d+) of \d+ previous)(, failed)?( \(.*\))?$`)
	undoPattern  = regexp.MustCompile(`(?m)^to undo the deploy, run "muster (stack rollback [^"]+)"$`)
)

// parseReport finds the report in the standard error of a deploy. It must have a line for each service.
func parseReport(stack, stderr string) (report, error) {
	block := regexp.MustCompile(`(?m)^stack ` + stack + ` (is partly deployed|runs its previous version):\n +SERVICE +RUNS\n((?: +\S.*\n)+)`).FindStringSubmatch(stderr)
	if block == nil {
		return report{}, errors.New("the output does not list what runs where")
	}
	r := report{partly: block[1] == "is partly deployed", services: make(map[string]state)}
	for line := range strings.Lines(block[2]) {
		service, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		m := statePattern.FindStringSubmatch(strings.TrimSpace(text))
		if m == nil {
			return report{}, fmt.Errorf("the line %q has an unknown state", line)
		}
		r.services[strings.TrimPrefix(service, stack+"_")] = state{
			text: m[0], runs: m[1], newCount: number(m[2]), previousCount: number(m[3]), failed: m[4] != "", hasRemark: m[5] != "",
		}
	}
	for _, part := range []string{proxy, api, worker, migrate, db} {
		if _, listed := r.services[part]; !listed {
			return report{}, fmt.Errorf("the list is missing the service %s", part)
		}
	}
	if m := undoPattern.FindStringSubmatch(stderr); m != nil {
		r.undo = strings.Fields(m[1])
	} else if r.partly {
		return report{}, errors.New("the output has no command that undoes the deploy")
	}
	return r, nil
}

// compare returns an error for each line that the containers or the migrations contradict.
func (r report) compare(running containers, events history, target release, earlier []release) (err error) {
	for part := range replicas {
		if line := r.services[part]; !line.describes(part, running, target, earlier) {
			err = errors.Join(err, fmt.Errorf("%s is listed as %q, but runs %q", part, line.text, running[part]))
		}
	}
	line, last := r.services[migrate], events.latest(migrate, target)
	claimsCompletion := line.runs == "new" && !line.failed && !line.hasRemark
	if last == failed && !line.failed || last == completed && line.failed || claimsCompletion && last != completed {
		err = errors.Join(err, fmt.Errorf("%s is listed as %q, but the last event of its new version is %q", migrate, line.text, last))
	}
	return err
}

// describes reports whether the line is true. The containers of a failed version may be down.
func (s state) describes(part string, running containers, target release, earlier []release) bool {
	newCount, previousCount, total := running.count(part, target), running.count(part, earlier...), len(running[part])
	isComplete := total == replicas[part]
	switch s.runs {
	case "unchanged":
		return newCount == total && previousCount == total && isComplete
	case "new":
		return newCount == total && (isComplete || s.failed)
	case "previous":
		// A superseded rollout can leave both tasks of a slot.
		return previousCount == total && (isComplete || len(earlier) > 1 && total > replicas[part])
	}
	return previousCount == s.previousCount && (newCount == s.newCount || s.failed && newCount < s.newCount)
}
