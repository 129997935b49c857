// A page that is opened as a file may not read other files, so its search can't show excerpts.
DOCUMENTATION_OPTIONS.SHOW_SEARCH_SUMMARY = location.protocol !== "file:";
