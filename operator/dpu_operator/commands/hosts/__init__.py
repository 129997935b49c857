"""`dpu-operator hosts`: prepares a tenant's hosts (`hosts`), and hands them over or takes them back (`transition`)."""
