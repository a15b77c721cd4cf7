"""The evidence that attributes a single violation to a defect, by subject."""
