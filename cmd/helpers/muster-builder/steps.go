package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/buildkit/frontend/dockerui"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/textfile"
)

// maxDockerfile is the largest Dockerfile that is parsed for its steps. BuildKit applies its own limit.
const maxDockerfile = 16 << 20

// step is one instruction of a Dockerfile, as the classic builder counts them.
type step struct {
	text string
	// stage is the name of the stage in BuildKit's progress. It is empty for an ARG before the first stage.
	stage string
	// vertex is the instruction's number within its stage in BuildKit's progress. It is 0 for an instruction that only
	// changes the image's configuration, because BuildKit reports no progress for such an instruction.
	vertex int
}

// readSteps returns the steps of the Dockerfile in dir, up to the end of the target stage.
func readSteps(dir, name, target string) ([]step, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	file := path.Join(".", path.Clean("/"+name))
	info, err := root.Stat(file)
	if err != nil && path.Base(file) == dockerui.DefaultDockerfileName {
		file = path.Join(path.Dir(file), strings.ToLower(dockerui.DefaultDockerfileName))
		info, err = root.Stat(file)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, rest.Invalidf("Cannot locate specified Dockerfile: %s", name)
	}
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxDockerfile {
		// Continue without a list of steps. BuildKit itself follows an absolute symlink or reports the problem.
		return nil, nil
	}
	data, err := root.ReadFile(file)
	if err != nil {
		return nil, err
	}
	data = textfile.Decode(data)
	steps, err := parseSteps(data, target)
	if _, _, _, custom := parser.DetectSyntax(data); err != nil && !custom {
		return nil, rest.Invalidf("%s", withLine(err))
	}
	return steps, nil
}

// withLine returns the message of a parser error, and adds the line number if the message does not contain it.
func withLine(err error) string {
	located, ok := errors.AsType[*parser.LocationError](err)
	if !ok || strings.Contains(err.Error(), " on line ") || len(located.Locations) == 0 || len(located.Locations[0]) == 0 {
		return err.Error()
	}
	return fmt.Sprintf("dockerfile parse error on line %d: %v", max(1, located.Locations[0][0].Start.Line), err)
}

func parseSteps(dockerfile []byte, target string) (steps []step, err error) {
	parsed, err := parser.Parse(bytes.NewReader(dockerfile))
	if err != nil {
		return nil, err
	}
	stages, _, err := instructions.Parse(parsed.AST, nil)
	if err != nil {
		return nil, err
	}
	var stage string
	var started, vertices int
	dirs := volumeDirs(parsed.AST)
	for _, node := range parsed.AST.Children {
		keyword := strings.ToUpper(node.Value)
		if keyword == "FROM" {
			if target != "" && strings.EqualFold(stage, target) {
				break
			}
			stage = cmp.Or(stages[started].Name, fmt.Sprintf("stage-%d", started))
			started, vertices = started+1, 0
		}
		s := step{text: node.Original, stage: stage}
		if slices.Contains([]string{"FROM", "RUN", "COPY", "ADD", "WORKDIR"}, keyword) {
			vertices++
			s.vertex = vertices
		}
		vertices += len(dirs[node])
		steps = append(steps, s)
	}
	return steps, nil
}
