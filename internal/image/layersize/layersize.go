// Package layersize adds up the sizes of images, and counts a layer that they share on a node once.
package layersize

import (
	"maps"
	"slices"

	controlpb "github.com/muster/muster/proto/control/v1"
	systempb "github.com/muster/muster/proto/system/v1"
)

// Image has a size in bytes, which includes its layers. The layers are keyed by digest, and may be unknown.
type Image interface {
	GetSizeBytes() int64
	GetLayerBytes() map[string]int64
}

// Total returns the combined size of distinct images.
func Total[T Image](images []T) (total int64) {
	counted := make(map[string]bool)
	for _, i := range images {
		total += i.GetSizeBytes()
		for layer, size := range i.GetLayerBytes() {
			if counted[layer] {
				total -= size
			}
			counted[layer] = true
		}
	}
	return total
}

// Freed returns the space that removing some of the images frees. It excludes the layers of the remaining images.
func Freed[T Image](images []T, removed func(T) bool) int64 {
	return Total(images) - Total(slices.DeleteFunc(slices.Clone(images), removed))
}

// Distinct returns one entry for each digest, in no particular order. A node lists an image once for each name.
func Distinct(names []*controlpb.LocalImage) []*controlpb.LocalImage {
	byDigest := make(map[string]*controlpb.LocalImage)
	for _, i := range names {
		byDigest[i.GetDigest()] = i
	}
	return slices.Collect(maps.Values(byDigest))
}

// Shared returns the number of bytes that each of the distinct images has in common with the others, by digest.
func Shared(images []*controlpb.LocalImage) map[string]int64 {
	users := make(map[string]int)
	for _, i := range images {
		for layer := range i.GetLayerBytes() {
			users[layer]++
		}
	}
	shared := make(map[string]int64)
	for _, i := range images {
		for layer, size := range i.GetLayerBytes() {
			if users[layer] > 1 {
				shared[i.GetDigest()] += size
			}
		}
	}
	return shared
}

// OfItems returns the space that only the selected items use. A layer counts once on each node.
func OfItems(items []*systempb.Item, selected func(*systempb.Item) bool) (size int64) {
	byNode := make(map[string][]*systempb.Item)
	for _, i := range items {
		byNode[i.GetNodeId()] = append(byNode[i.GetNodeId()], i)
	}
	for _, onNode := range byNode {
		size += Freed(onNode, selected)
	}
	return size
}
