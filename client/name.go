package client

import (
	"context"
	"math/rand/v2"

	"github.com/containerd/errdefs"

	controlpb "github.com/muster/muster/proto/control/v1"
)

// CreateService creates a service. If the name came from [RandomName] and is already taken, it
// retries with other random names.
func CreateService(
	ctx context.Context, services controlpb.ServiceServiceClient, request *controlpb.CreateServiceRequest, randomName bool,
) (*controlpb.CreateServiceResponse, error) {
	response, err := services.CreateService(ctx, request)
	for tries := 0; randomName && errdefs.IsAlreadyExists(err) && tries < 10; tries++ {
		request.Spec.Name = RandomName()
		response, err = services.CreateService(ctx, request)
	}
	return response, err
}

// RandomName returns a name for an unnamed service, such as "calm-heron". It is a DNS label.
func RandomName() string {
	adjectives := [...]string{
		"agile", "amber", "bold", "brave", "bright", "brisk", "calm", "clever", "cosy", "crisp", "eager", "early",
		"fair", "fleet", "fond", "frank", "fresh", "gentle", "glad", "golden", "grand", "green", "happy", "hardy",
		"honest", "jolly", "keen", "kind", "light", "lively", "lucky", "mellow", "merry", "mild", "neat", "nimble",
		"noble", "patient", "plucky", "polite", "proud", "quick", "quiet", "ready", "rosy", "sharp", "silent", "silver",
		"smart", "snug", "solid", "spry", "stable", "sturdy", "sunny", "swift", "tidy", "trusty", "warm", "wise",
	}
	nouns := [...]string{
		"alder", "badger", "beech", "birch", "bison", "cedar", "crane", "curlew", "daisy", "eagle", "elder", "falcon",
		"fern", "finch", "fox", "gannet", "hare", "hawk", "hazel", "heron", "ibex", "iris", "ivy", "jay",
		"kestrel", "kite", "lark", "larch", "linden", "lynx", "maple", "marten", "merlin", "mole", "moth", "newt",
		"oak", "orchid", "osprey", "otter", "owl", "panda", "pine", "plover", "poplar", "poppy", "puffin", "quail",
		"raven", "robin", "rowan", "seal", "sorrel", "stork", "swan", "tern", "thrush", "viper", "willow", "wren",
	}
	return adjectives[rand.IntN(len(adjectives))] + "-" + nouns[rand.IntN(len(nouns))] //nolint:gosec // not security-sensitive
}
