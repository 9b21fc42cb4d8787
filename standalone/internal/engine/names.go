package engine

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
)

// maxName limits the length of a name, which is also a DNS name.
const maxName = 253

// nameChars is Docker's rule for names.
const nameChars = `[a-zA-Z0-9][a-zA-Z0-9_.-]`

var validName = lazyregexp.New(`^` + nameChars + `+$`)

// The words of generated names.
const (
	adjectives = "agile amber ample azure bold brave breezy bright brisk calm candid cheery civil clear cosmic cozy crisp dapper daring " +
		"deft eager early fair fleet frank fresh gentle glad golden grand handy hardy hearty honest humble jolly keen kind lively loyal " +
		"lucid lucky mellow merry mighty modest neat nimble noble placid plucky polite proud quick quiet rapid ready serene sharp " +
		"snug spry steady sunny swift tidy trusty vivid warm wise witty"
	nouns = "alpaca avocet badger beaver bison bittern caribou condor coyote crane curlew dingo dolphin dunlin egret eland falcon ferret " +
		"finch gannet gazelle gecko gibbon grebe heron ibex ibis impala jackal kestrel koala lapwing lemur linnet llama lynx magpie " +
		"marmot marten merlin narwhal ocelot okapi oriole oryx osprey otter panda pelican petrel plover puffin quail raven robin " +
		"sparrow starling stork tapir tern toucan vicuna wagtail walrus wombat wren yak zebra"
)

// cleanName validates a name and removes the leading slash that Docker's API allows.
func cleanName(name string) (string, error) {
	if clean := strings.TrimPrefix(name, "/"); len(clean) <= maxName && validName().MatchString(clean) {
		return clean, nil
	}
	return "", errtext.Invalidf("Invalid container name (%s), only %s are allowed, at most %d of them", text.Clean(name, maxName), nameChars, maxName)
}

// reserveName reserves a name for a container. It generates one if name is empty.
func (e *Engine) reserveName(containerID, name string) (_ string, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if name == "" {
		for attempt := 0; name == "" || e.names[name] != ""; attempt++ {
			if name = randomWord(adjectives) + "_" + randomWord(nouns); attempt > 2 {
				name += strconv.Itoa(attempt)
			}
		}
	}
	if name, err = cleanName(name); err != nil {
		return "", err
	}
	if user := e.names[name]; user != "" {
		//nolint:staticcheck // clients match Docker's message
		return "", fmt.Errorf("Conflict. The container name %q is already in use by container %q. Remove or rename that container to reuse the name: %w",
			"/"+name, user, errdefs.ErrAlreadyExists)
	}
	e.names[name] = containerID
	return name, nil
}

func (e *Engine) releaseName(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.names, name)
}

func randomWord(words string) string {
	list := strings.Fields(words)
	return list[rand.IntN(len(list))] //nolint:gosec // a name is not a secret
}
