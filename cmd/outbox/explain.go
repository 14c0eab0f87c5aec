package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"gorm.io/gorm"
)

var explainCommand = command{
	name:  "explain",
	takes: "ID...",
	does:  "show why records have not been sent, and when this changes",
	body: `
Prints one line per record: its state, the reason, and what happens next. The reason may be a
later due time, a worker's lease, a pending retry or a permanent failure. Recent failed
attempts follow. Payloads and recipients are not printed, unless a stored error text quotes
them.

JSON: an array of {id, found, explanation}.`,
	example: "outbox explain 4711 4712",
	setup: func(c *call) func(ctx context.Context) error {
		return c.explain
	},
}

type explanationJSON struct {
	ID          int64   `json:"id"`
	Found       bool    `json:"found"`
	Explanation *string `json:"explanation"`
}

func (c *call) explain(ctx context.Context) error {
	if len(c.args) == 0 {
		return usageError("no record IDs; pass at least one")
	}
	ids, err := parseIDs(strings.Join(c.args, " "))
	if err != nil {
		return usageError("the arguments " + err.Error())
	}
	return c.database(ctx, func(db *gorm.DB) error {
		answers := make([]explanationJSON, len(ids))
		var missing []error
		for i, id := range ids {
			why, err := c.plugin.Explain(db, id)
			switch {
			case errors.Is(err, gorm.ErrRecordNotFound):
				answers[i] = explanationJSON{ID: id}
				missing = append(missing, nothingError(fmt.Sprintf("there is no record %d", id)))
			case err != nil:
				return err
			default:
				answers[i] = explanationJSON{id, true, &why}
			}
		}
		err := c.print(answers, func(w io.Writer) { sentences(w, answers) })
		return errors.Join(err, errors.Join(missing...))
	})
}

func sentences(w io.Writer, answers []explanationJSON) {
	for _, a := range answers {
		if a.Found {
			row(w, *a.Explanation)
		}
	}
}
