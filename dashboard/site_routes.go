package dashboard

import "net/http"

// routes returns the handlers of all paths. Only a POST may change something or reveal private
// data, except that the confirmation of an erasure names its recipient. Tests call every route
// without permission, and from another origin.
func (h *Handler) routes() map[string]methods {
	pause, resume := h.ownHoldPage("pause", "Pause"), h.ownHoldPage("resume", "Resume")
	confirm := func(verb Verb) pageFunc { return h.orList(h.confirmPage(verb), h.messagesPage) }
	begin := func(verb Verb) http.HandlerFunc {
		return h.changeOn(confirm(verb), verb, h.begin(verb))
	}
	return map[string]methods{
		"/{$}":                   {get: h.general(h.overviewPage)},
		"/messages":              {get: h.page(h.messagesPage)},
		"/messages/{id}":         {get: h.render(h.messagePage)},
		"/messages/{id}/reveal":  {get: backToMessage, post: h.render(h.revealPage)},
		"/messages/{id}/correct": {get: backToMessage, post: h.correct},
		"/topic":                 {get: h.render(h.topicPage)},
		"/search":                {get: h.page(h.searchForm), post: h.render(h.searchPage)},
		"/failures":              {get: h.page(h.failuresPage)},
		"/lanes":                 {get: h.general(h.lanesPage)},
		"/pause":                 {get: h.render(pause), post: h.changeOn(pause, Pause, h.pause)},
		"/resume": {
			get: h.render(resume), post: h.changeOn(resume, Pause, h.resume),
		},
		"/rate": {
			get: h.render(h.ratePage), post: h.changeOn(h.ratePage, Pause, h.setRate),
		},
		"/redrive":                  {get: h.render(confirm(Redrive)), post: begin(Redrive)},
		"/send-again":               {get: h.render(confirm(sendAgain)), post: begin(sendAgain)},
		"/cancel":                   {get: h.render(confirm(Cancel)), post: begin(Cancel)},
		"/redact":                   {get: h.render(confirm(redact)), post: begin(redact)},
		"/purge":                    {get: h.render(confirm(Purge)), post: begin(Purge)},
		"/workers":                  {get: h.general(h.workersPage)},
		"/release":                  {post: h.change(Redrive, h.release)},
		"/operations":               {get: h.general(h.operationsPage)},
		"/operations/{number}":      {get: h.render(h.operationPage)},
		"/operations/{number}/stop": {post: h.stopOperation},
		"/assets/{name}":            {get: serveAsset},
	}
}
