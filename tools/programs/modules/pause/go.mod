module dpulab.invalid/pause

go 1.26.0
