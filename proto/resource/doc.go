// Package resource defines generic resources: resources other than CPU and memory that nodes offer
// and tasks reserve, such as GPUs.
//
// The model is Docker's. A node offers an amount of a kind ("gpu=4"), or named instances ("gpu=UUID1",
// "gpu=UUID2"). A service requests an amount, and each task receives its allocation in an environment variable:
// DOCKER_RESOURCE_GPU=2, or the names. The cluster only counts these resources. Their meaning is up to the
// user.
package resource
