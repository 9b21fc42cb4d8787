package tasklog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	// fileExt is the extension of log files, which are named NUMBER.log. NUMBER is the sequence number of
	// the file's first record, counted from 1 across all files.
	fileExt = ".log"
	// endName is the marker file that indicates that a task's log is complete.
	endName = "ended"
)

// Dir is the directory of the tasks' logs.
func Dir(stateDir string) string { return filepath.Join(stateDir, "logs") }

// TaskDir is the directory of one task's logs.
func TaskDir(stateDir, taskID string) string { return filepath.Join(Dir(stateDir), taskID) }

// Tasks lists the tasks that have logs.
func Tasks(stateDir string) ([]string, error) {
	entries, err := os.ReadDir(Dir(stateDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("list logs: %w", err)
	}
	ids := make([]string, 0, len(entries))
	for _, e := range entries {
		if e.IsDir() {
			ids = append(ids, e.Name())
		}
	}
	return ids, nil
}

// Remove deletes the logs of a task.
func Remove(stateDir, taskID string) error {
	if err := os.RemoveAll(TaskDir(stateDir, taskID)); err != nil {
		return fmt.Errorf("remove logs of task %s: %w", taskID, err)
	}
	return nil
}

// Trim deletes, on a best-effort basis, the log files in dir that lie entirely before a position.
// It returns the size of the remaining files in bytes.
func Trim(dir string, to Position) (size int64) {
	numbers, _ := files(dir)
	for _, n := range numbers {
		if n < to.File {
			_ = os.Remove(filePath(dir, n))
		}
		if info, err := os.Stat(filePath(dir, n)); err == nil {
			size += info.Size()
		}
	}
	return size
}

// files returns the numbers of the log files in dir, oldest first.
func files(dir string) ([]uint64, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var numbers []uint64
	for _, e := range entries {
		digits, ok := strings.CutSuffix(e.Name(), fileExt)
		if !ok {
			continue
		}
		if n, err := strconv.ParseUint(digits, 10, 64); err == nil {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

func filePath(dir string, number uint64) string {
	return filepath.Join(dir, strconv.FormatUint(number, 10)+fileExt)
}

// hasLogFile reports whether dir contains a log file. A container that is only prepared has none.
func hasLogFile(dir string) bool {
	numbers, _ := files(dir)
	return len(numbers) > 0
}
