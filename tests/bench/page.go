package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
	"github.com/gorm-outbox/outbox/tests/bench/internal/workload"
)

// writePage replaces the tables in the file that -page names. It leaves the file alone after a run
// that was interrupted or incomplete, so that all its tables come from one whole run.
func (o options) writePage(ctx context.Context, samples report.Samples) error {
	if o.page == "" {
		return nil
	}
	if err := errors.Join(ctx.Err(), workload.Summary().Complete(samples)); err != nil {
		return fmt.Errorf("%s is unchanged: %w", o.page, err)
	}
	page, err := updatedPage(o.page, samples)
	if err != nil {
		return err
	}
	return os.WriteFile(o.page, []byte(page), 0o644)
}

// updatedPage returns the text of a file with the tables for the samples.
func updatedPage(file string, samples report.Samples) (string, error) {
	page, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("-page: %w", err)
	}
	updated, err := workload.Summary().Update(string(page), samples)
	if err != nil {
		return "", fmt.Errorf("-page: %w", err)
	}
	return updated, nil
}
