//go:build !linux

package client

func socketRemedy(string) string { return noGroupRemedy }
