package dbconn

import "github.com/gorm-outbox/outbox/policy"

// Inspectable returns an error from the application, or a substitute if its methods panic, as those
// of a nil pointer usually do. Such a panic would end the process when the error is logged.
func Inspectable(err error) (safe error) {
	if err == nil {
		return nil
	}
	defer func() {
		if recover() != nil {
			safe = &policy.Failure{Category: policy.CategoryPanic, Code: "error_method_panicked"}
		}
	}()
	_, _ = err.Error(), ErrorCode(err)
	return err
}
