// Package images manages a node's images. It loads them from archives, pulls them from registries,
// fetches them from other nodes and serves them to other nodes. Content is addressed by digest and
// stored in containerd's content store. Every image that it returns is unpacked and ready to run.
package images
