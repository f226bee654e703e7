package amounts

// regressions are sequences that new seeds have found.
var regressions = [][]step{
	// Usage is reversed whose correction on an interim invoice of release 0.7 would have drawn on a contract.
	{
		invoicesOnly, {"open fund", 56, 17}, {"wait", 23, 0}, {"subscribe", 29, 36}, {"report sold units", 90, 67}, {"reverse", 96, 24},
		{"wait", 93, 56}, {"interim invoice", 21, 62}, {"change plan", 54, 41}, {"wait", 85, 84}, {"report sold units", 46, 38}, {"wait", 21, 43},
		{"interim invoice", 48, 80}, {"wait", 38, 98}, {"invoice", 0, 64}, {"reverse", 6, 18}, storedInvoices,
	},
	// A reversal cancels what an interim invoice has drawn, and what the month's last one has refunded.
	{
		{"open fund", 37, 73}, {"wait", 21, 0}, {"subscribe", 95, 25}, {"report sold units", 48, 33}, {"wait", 51, 91}, {"change plan", 51, 2}, {"interim invoice", 74, 43},
		{"change plan", 1, 48}, {"wait", 36, 23}, {"interim invoice", 65, 73}, {"reverse", 66, 14},
	},
	// Release 0.7's interim invoice would need a correction, which a contract for usage does not cover.
	{
		invoicesOnly, {"open fund", 67, 83}, {"wait", 18, 0}, {"subscribe", 46, 47}, {"report sold units", 42, 42}, {"change plan", 34, 39},
		{"interim invoice", 0, 38}, {"report sold units", 7, 54}, {"wait", 28, 34}, {"reverse", 17, 37}, {"report sold units", 92, 99},
		{"report sold units", 33, 40}, {"report sold units", 89, 4}, {"reverse", 66, 54}, {"wait", 22, 1}, {"reverse", 53, 20},
		{"change plan", 2, 37}, {"change plan", 87, 37}, {"report sold units", 94, 32}, {"wait", 66, 36}, {"report sold units", 72, 90},
		{"cancel prorated", 88, 68}, {"reverse", 87, 78}, {"wait", 34, 68}, {"interim invoice", 12, 80}, {"report sold units", 60, 81},
		{"reverse", 35, 57}, {"wait", 4, 8}, {"interim invoice", 47, 17}, storedInvoices,
	},
	// A refund within a month restores credit for usage that money has paid. Then the rest is reversed.
	{
		{"open fund", 45, 52}, {"wait", 12, 0}, {"report sold units", 84, 95}, {"report sold units", 73, 17}, {"report sold units", 85, 52}, {"wait", 99, 80},
		{"interim invoice", 87, 20}, {"reverse", 31, 89}, {"wait", 40, 0}, {"invoice", 52, 9}, {"reverse", 57, 43}, {"reverse", 3, 42}, {"reverse", 82, 51},
	},
	// For release 0.7, a correction and the line of a change cancel out, and neither moves the contract.
	{
		invoicesOnly, {"open fund", 83, 67}, {"wait", 23, 0}, {"report sold units", 84, 32}, {"wait", 36, 46}, {"report sold units", 18, 51}, {"wait", 35, 74},
		{"subscribe backdated", 51, 45}, storedInvoices,
	},
	// One invoice restores a contract's credit, and charges a change that was overage in its own month.
	{
		{"open fund", 4, 53}, {"wait", 15, 0}, {"subscribe", 68, 40}, {"report sold units", 22, 48}, {"wait", 62, 86}, {"wait", 44, 12}, {"wait", 90, 83},
		{"report sold units", 0, 63}, {"wait", 79, 63}, {"wait", 59, 99}, {"report sold units", 49, 65}, {"report sold units", 58, 84},
		{"report sold units", 89, 26}, {"wait", 38, 5}, {"wait", 92, 17}, {"change plan", 45, 47}, {"wait", 22, 32}, {"cancel prorated", 20, 92}, {"reverse", 55, 62},
	},
	// Usage is reversed after an interim invoice of release 0.7 has continued one that states the periods.
	{
		invoicesOnly, {"open fund", 65, 20}, {"wait", 17, 0}, {"report sold units", 35, 35}, {"wait", 91, 99}, {"report sold units", 10, 84}, {"wait", 99, 52},
		{"subscribe backdated", 75, 45}, {"subscribe", 66, 36}, {"change plan", 87, 10}, {"report sold units", 8, 40}, {"wait", 11, 65}, {"interim invoice", 68, 75},
		{"report sold units", 24, 49}, {"reverse", 76, 55}, {"change plan", 2, 19}, {"void and bill again", 17, 24}, {"wait", 56, 41}, {"reverse", 63, 5},
		{"report sold units", 6, 86}, {"report sold units", 19, 49}, {"report sold units", 15, 42}, {"invoice", 28, 85}, {"void and bill again", 63, 63},
		{"change plan", 62, 7}, {"wait", 69, 50}, {"report sold units", 29, 69}, {"invoice", 21, 77}, {"void and bill again", 98, 68}, storedInvoices,
	},
	// An interim invoice and the month's last one state different earlier use, and are adjusted later.
	{
		{"wait", 71, 32}, {"subscribe", 46, 60}, {"report sold units", 73, 0}, {"wait", 66, 62}, {"report sold units", 43, 69}, {"wait", 54, 71},
		{"report sold units", 81, 41}, {"report sold units", 49, 46}, {"interim invoice", 86, 51}, {"reverse", 77, 50}, {"wait", 87, 22}, {"reverse", 0, 17},
	},
	// A downgrade leaves the period fewer units than an issued invoice has included.
	{{"subscribe", 68, 16}, {"wait", 52, 3}, {"wait", 52, 50}, {"report sold units", 4, 20}, {"wait", 93, 78}, {"invoice", 39, 14}, {"change plan", 32, 6}},
	// A cancellation shrinks the units that an interim invoice has applied by calendar month.
	{{"wait", 19, 82}, {"subscribe", 53, 38}, {"report sold units", 60, 5}, {"wait", 30, 90}, {"interim invoice", 50, 9}, {"cancel prorated", 53, 89}, storedInvoices},
	// A reversal frees a unit for an interim invoice of release 0.7, but none for the one that continues it.
	{
		invoicesOnly, {"wait", 16, 0}, {"subscribe", 98, 30}, {"report sold units", 1, 42}, {"invoice", 13, 56}, {"report sold units", 61, 93},
		{"report sold units", 76, 6}, {"report sold units", 39, 79}, {"report sold units", 73, 97}, {"report sold units", 12, 39},
		{"change plan", 74, 5}, {"change plan", 61, 42}, {"interim invoice", 50, 96}, {"wait", 79, 67}, {"wait", 17, 11}, {"reverse", 93, 0},
		{"change plan", 9, 24}, {"invoice", 29, 17}, {"change plan", 24, 16}, {"reverse", 84, 53}, {"change plan", 90, 11},
		{"report sold units", 90, 93}, {"wait", 98, 71}, {"reverse", 88, 34}, {"interim invoice", 69, 97}, {"report sold units", 55, 18},
		{"wait", 35, 49}, {"wait", 81, 95}, {"report sold units", 83, 44}, {"reverse", 38, 85}, storedInvoices,
	},
	// Usage of a trial is reversed after a month that had nothing to bill.
	{{"wait", 18, 0}, {"subscribe", 8, 17}, {"report sold units", 71, 56}, {"wait", 38, 41}, {"reverse", 84, 64}},
	// Release 0.7 needs the line for a change even if its own adjustment has the same amount.
	{
		invoicesOnly, {"wait", 16, 0}, {"subscribe", 6, 28}, {"report sold units", 5, 23}, {"wait", 10, 18}, {"interim invoice", 33, 63}, {"reverse", 49, 90},
		{"report sold units", 98, 30}, {"wait", 26, 76}, {"change plan", 68, 29}, {"change plan", 51, 24}, {"change plan", 86, 38}, {"change plan", 71, 41},
		{"change plan", 34, 22}, {"reverse", 27, 51}, {"change plan", 67, 12}, {"change plan", 83, 26}, {"wait", 63, 45}, {"wait", 47, 3},
		{"report sold units", 50, 96}, storedInvoices,
	},
	// Release 0.7 makes an interim invoice after one that states the periods, and then the month's last.
	{
		invoicesOnly, {"wait", 21, 0}, {"subscribe", 42, 13}, {"report sold units", 11, 56}, {"report sold units", 20, 19}, {"wait", 90, 16},
		{"report sold units", 69, 82}, {"report sold units", 59, 38}, {"wait", 17, 72}, {"reverse", 14, 89}, {"wait", 59, 90}, {"interim invoice", 14, 39},
		{"report sold units", 55, 78}, {"wait", 7, 99}, {"report sold units", 70, 28}, {"interim invoice", 46, 44}, {"change plan", 79, 38},
		{"report sold units", 48, 73}, {"report sold units", 83, 54}, {"wait", 56, 32}, {"interim invoice", 51, 1}, storedInvoices,
	},
	// An interim invoice by calendar month lists a contract that starts at its end. Its usage is then reversed.
	{
		{"invoices only", 0, 0}, {"wait", 18, 0}, {"subscribe", 8, 6}, {"report sold units", 79, 80}, {"interim invoice", 47, 2},
		{"void and bill again", 8, 25}, {"wait", 68, 42}, {"void and bill again", 72, 53}, {"invoice", 48, 83}, {"report sold units", 41, 72},
		{"invoice", 74, 33}, {"wait", 52, 85}, {"report sold units", 34, 20}, {"wait", 1, 0}, {"open contract later", 24, 39},
		{"report sold units", 91, 0}, {"void and bill again", 62, 5}, {"wait", 60, 37}, {"reverse", 76, 16}, {"wait", 32, 68},
		{"report sold units", 25, 27}, {"void and bill again", 21, 15}, {"report sold units", 88, 51}, {"void and bill again", 88, 89}, {"void and bill again", 67, 49},
		{"change plan", 5, 32}, {"reverse", 21, 15}, {"cancel prorated", 57, 28}, {"wait", 23, 43}, {"wait", 0, 8},
		{"void and bill again", 65, 64}, {"report sold units", 40, 52}, {"void and bill again", 50, 95}, storedInvoices,
	},
	// A cancellation leaves no included units in a month whose interim invoice has a correction.
	{
		{"invoices only", 0, 0}, {"wait", 17, 0}, {"report sold units", 12, 87}, {"wait", 97, 93}, {"report sold units", 25, 45},
		{"wait", 19, 96}, {"report sold units", 68, 20}, {"subscribe backdated", 67, 18}, {"subscribe", 95, 14}, {"invoice", 84, 55},
		{"change plan", 84, 35}, {"wait", 52, 19}, {"interim invoice", 2, 77}, {"cancel prorated", 86, 74}, storedInvoices,
	},
}
