// Package image implements the image commands, one per file. They operate on this node's images.
package image
