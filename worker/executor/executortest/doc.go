// Package executortest provides a fake in-memory container runtime for testing the layers above the
// executor. It follows the executor contract, runs under testing/synctest, and simulates each
// image's [Behaviour].
package executortest
