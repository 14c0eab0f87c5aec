package dashboard

import "net/http"

func (f *Fleet) searchPage(r *http.Request) (view, error) {
	if err := f.readForm(r, View); err != nil {
		return view{}, err
	}
	return f.join((*Handler).searchPage, sideBySide)(r)
}
