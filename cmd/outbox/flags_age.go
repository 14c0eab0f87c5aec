package main

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"time"
)

// onlyMinutes matches a duration that a person may have meant as months.
var onlyMinutes = regexp.MustCompile(`^\+?([\d.]+)m$`)

// deletionAge defines a flag for the age at which rows are deleted. Unlike age, it refuses 6m.
func (c *call) deletionAge(to *time.Duration, name, usage string) {
	c.flag(name, usage, false, func(value string) (err error) {
		if *to, err = parseAge(value); err != nil {
			return err
		}
		if found := onlyMinutes.FindStringSubmatch(value); found != nil {
			n, _ := strconv.ParseFloat(found[1], 64) // parseAge has accepted it
			return fmt.Errorf("is ambiguous; write %.0fd for months, or %v for minutes",
				math.Ceil(30*n), *to)
		}
		if *to < time.Second {
			return errors.New("must be at least a second, like 7d, 36h or 1d12h")
		}
		return nil
	})
}
