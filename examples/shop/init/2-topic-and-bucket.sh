underpin topic create orders --partitions 3
underpin fs mb s3://invoices
