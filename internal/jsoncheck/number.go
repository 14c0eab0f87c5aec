package jsoncheck

import (
	"fmt"
	"strconv"
)

// jsonb stores numbers as numeric, which has up to 131072 digits before the decimal point and 16383
// after it. These limits are far below that.
const (
	maxDigits   = 1000
	maxExponent = 1000
)

func (s *scanner) number() error {
	start := s.pos
	count, err := s.significand()
	if err == nil && (s.take('e') || s.take('E')) {
		err = s.exponent(start)
	}
	if err == nil && count > maxDigits {
		err = fmt.Errorf("number with %d digits at byte %d of the JSON text: not every "+
			"database stores more than %d, send it as a string", count, start, maxDigits)
	}
	return err
}

// significand checks the part of a number before the exponent, and returns how many digits it has.
func (s *scanner) significand() (count int, err error) {
	s.take('-')
	zero := s.peek() == '0'
	count = s.digits()
	if count == 0 || zero && count > 1 {
		return 0, s.invalid("a number with digits and no leading zero")
	}
	if s.take('.') {
		fraction := s.digits()
		if fraction == 0 {
			return 0, s.invalid("digits after the decimal point")
		}
		count += fraction
	}
	return count, nil
}

// exponent checks the exponent of the number that begins at start, from the character after the e.
func (s *scanner) exponent(start int) error {
	if !s.take('+') {
		s.take('-')
	}
	from := s.pos
	if s.digits() == 0 {
		return s.invalid("digits in the exponent")
	}
	magnitude, _ := strconv.Atoi(string(s.text[from:s.pos])) // the largest int if it is too large
	if magnitude > maxExponent {
		return fmt.Errorf("number with an exponent beyond %d at byte %d of the JSON text: "+
			"not every database can store it, send it as a string", maxExponent, start)
	}
	s.zeros += magnitude
	return nil
}

// digits skips digits and returns their number.
func (s *scanner) digits() int {
	start := s.pos
	for isDigit(s.peek()) {
		s.pos++
	}
	return s.pos - start
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
