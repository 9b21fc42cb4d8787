// Package dispatchertest connects managers and workers inside one test process, under testing/synctest.
// It uses real gRPC over in-memory links that can stall and break.
package dispatchertest
